// Process control that needs a signal handler or code between fork and exec. Swift can provide
// neither, because its runtime may take locks or allocate at any point.

#define _GNU_SOURCE
#include "cguard.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

// MARK: - Signal handling

static int caught_descriptor = -1;

static int64_t now_nanoseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * INT64_C(1000000000) + now.tv_nsec;
}

static void note_signal(int number, siginfo_t *info, void *context) {
    (void)context;
    int saved = errno;
    struct martlet_signal note = {number, info->si_code == SI_KERNEL,
                                  info->si_code == SI_USER ? info->si_pid : 0, now_nanoseconds()};
    // The pipe is full only if thousands of signals are pending, so this one can be dropped.
    ssize_t written = write(caught_descriptor, &note, sizeof note);
    (void)written;
    errno = saved;
}

int martlet_catch_signals(const int *numbers, int count) {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) return -errno;
    caught_descriptor = ends[1];
    struct sigaction action = {0};
    action.sa_sigaction = note_signal;
    action.sa_flags = SA_SIGINFO | SA_RESTART;
    sigfillset(&action.sa_mask);
    for (int index = 0; index < count; index++) {
        if (martlet_outlives_terminal(numbers[index])) continue;
        if (sigaction(numbers[index], &action, NULL) != 0) return -errno;
    }
    return ends[0];
}

int martlet_outlives_terminal(int number) {
    struct sigaction present;
    return number == SIGHUP && sigaction(number, NULL, &present) == 0 &&
           present.sa_handler == SIG_IGN;
}

int martlet_memory_file(void) { return memfd_create("kvctl", MFD_CLOEXEC); }

int martlet_sync_file_system(int descriptor) { return syncfs(descriptor); }

// MARK: - The rules for a process tree

static void end_by(struct martlet_tree *tree, int64_t deadline) {
    if (tree->has_deadline && tree->deadline_milliseconds < deadline) return;
    tree->deadline_milliseconds = deadline;
    tree->has_deadline = tree->terminates_orphans = true;
}

int martlet_tree_step(struct martlet_tree *tree, enum martlet_tree_event event, int64_t value,
                      int64_t now) {
    int number = 0;
    switch (event) {
    case martlet_tree_send: number = (int)value; break;
    case martlet_tree_signalled:
        // A command may survive the first four, and then still needs its daemons.
        tree->is_signalled |= value == SIGHUP || value == SIGINT || value == SIGQUIT ||
                              value == SIGABRT || value == SIGTERM;
        tree->terminates_orphans |= value == SIGTERM;
        break;
    case martlet_tree_stop:
        if (!tree->has_deadline) number = tree->stop_signal ? tree->stop_signal : SIGTERM;
        end_by(tree, now + (value < tree->grace_milliseconds ? value : tree->grace_milliseconds));
        break;
    case martlet_tree_exited:
        tree->has_exited = true;
        tree->is_signalled |= value != 0;
        break;
    case martlet_tree_release: tree->is_released = true; break;
    }
    if (tree->has_exited && tree->is_signalled) end_by(tree, now + tree->grace_milliseconds);
    return tree->has_exited ? 0 : number;
}

int martlet_tree_signal(const struct martlet_tree *tree, bool is_command, bool has_had_term,
                        int64_t now) {
    if (tree->has_deadline && now >= tree->deadline_milliseconds) return SIGKILL;
    return tree->terminates_orphans && !is_command && !has_had_term ? SIGTERM : 0;
}

bool martlet_tree_is_abandoned(const struct martlet_tree *tree) {
    return tree->has_exited && tree->is_released && !tree->has_deadline;
}

// MARK: - The guard process

/// Linux's largest process ID, and how often to look for orphans, whose adoption raises no signal.
enum { pid_limit = 1 << 22, scan_milliseconds = 50 };

struct request {
    int64_t event, value;
};

/// Only the guard process uses this.
static struct {
    struct martlet_tree tree;
    pid_t owner, command;
    int channel;
    const int *descriptors;
    bool has_killed;
    /// One bit for each child that has received TERM.
    uint8_t terminated[pid_limit / 8];
} guard;

void martlet_guard_request(int channel, enum martlet_tree_event event, int64_t value) {
    struct request request = {event, value};
    send(channel, &request, sizeof request, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static void report(int32_t value) { send(guard.channel, &value, sizeof value, MSG_NOSIGNAL); }

/// Visits the numbered entries of a directory. Every kernel has these, unlike `close_range` and the
/// `children` file. `opendir` would allocate.
static void each_number(const char *path, void (*visit)(int number, int directory)) {
    int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    _Alignas(struct dirent64) char buffer[8192];
    for (long count; (count = syscall(SYS_getdents64, directory, buffer, sizeof buffer)) > 0;) {
        for (long offset = 0; offset < count;) {
            struct dirent64 *entry = (struct dirent64 *)(buffer + offset);
            int number = atoi(entry->d_name);
            if (number > 0) visit(number, directory);
            offset += entry->d_reclen;
        }
    }
    close(directory);
}

static void close_unless_inherited(int descriptor, int directory) {
    if (descriptor <= 2 || descriptor == directory || descriptor == guard.channel) return;
    for (const int *kept = guard.descriptors; *kept >= 0; kept++) {
        if (*kept == descriptor) return;
    }
    close(descriptor);
}

static void deliver(pid_t process, int number) {
    if (number == 0) return;
    kill(process, number);
    // A suspended process could not act on it.
    if (number == SIGTERM || number == guard.tree.stop_signal) kill(process, SIGCONT);
}

/// The ID of a child cannot be reused before the guard reaps it, so this never hits a stranger.
static void signal_if_child(int process, int directory) {
    (void)directory;
    siginfo_t info = {0};
    if (process >= pid_limit || waitid(P_PID, process, &info, WEXITED | WNOHANG | WNOWAIT)) return;
    uint8_t *byte = &guard.terminated[process / 8], bit = 1 << process % 8;
    int number = martlet_tree_signal(&guard.tree, process == guard.command, *byte & bit,
                                     now_nanoseconds() / 1000000);
    if (number == SIGTERM) *byte |= bit;
    bool has_exited = info.si_pid != 0;
    guard.has_killed |= number == SIGKILL && !has_exited;
    deliver(process, number);
}

static void step(enum martlet_tree_event event, int64_t value) {
    deliver(guard.command,
            martlet_tree_step(&guard.tree, event, value, now_nanoseconds() / 1000000));
}

/// systemd's protocols apply only to the process that these variables name.
static void claim_variables(char **environment) {
    static const char *const names[] = {"LISTEN_PID=", "WATCHDOG_PID=", "SYSTEMD_EXEC_PID="};
    static char texts[3][32];
    for (char **entry = environment; *entry; entry++) {
        for (int index = 0; index < 3; index++) {
            size_t length = strlen(names[index]);
            if (strncmp(*entry, names[index], length) || atoi(*entry + length) != guard.owner) {
                continue;
            }
            snprintf(texts[index], sizeof texts[index], "%s%d", names[index], (int)getpid());
            *entry = texts[index];
        }
    }
}

/// Returns the command's process ID, or a negative errno value.
static pid_t start_command(char *const command[], char **environment,
                           struct martlet_guard_options options) {
    for (int number = 1; number < 64; number++) {
        struct sigaction present;
        if (sigaction(number, NULL, &present) != 0) continue;
        if (present.sa_handler != SIG_IGN || options.default_signals >> number & 1) {
            signal(number, SIG_DFL);
        }
    }
    if (options.is_quiet) {
        int null = open("/dev/null", O_RDWR | O_CLOEXEC);
        dup2(null, STDIN_FILENO);
        dup2(null, STDOUT_FILENO);
    }
    // A variable could not carry the error under qemu-user, whose vfork shares no memory.
    int failure[2];
    if (pipe2(failure, O_CLOEXEC) != 0) return -errno;
    pid_t parent = getpid();
    pid_t child = vfork();
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, options.death_signal);
        if (getppid() != parent) _exit(127);
        if (options.has_own_group) setpgid(0, 0);
        claim_variables(environment);
        sigset_t none;
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        execvpe(command[0], command, environment);
        ssize_t written = write(failure[1], &errno, sizeof errno);
        (void)written;
        _exit(127);
    }
    if (child < 0) child = -errno;
    close(failure[1]);
    int error;
    bool has_failed = TEMP_FAILURE_RETRY(read(failure[0], &error, sizeof error)) == sizeof error;
    close(failure[0]);
    return has_failed ? -error : child;
}

/// Reaps the children that have exited. Returns whether any is left.
static bool reap(void) {
    int status;
    pid_t child;
    while ((child = waitpid(-1, &status, WNOHANG)) > 0) {
        guard.terminated[child / 8] &= ~(1 << child % 8);
        if (child != guard.command) continue;
        step(martlet_tree_exited, WIFSIGNALED(status) ? WTERMSIG(status) : 0);
        guard.command = 0;
        report(status);
    }
    return child == 0;
}

static void guard_until_end(int signals) {
    while (reap() && !martlet_tree_is_abandoned(&guard.tree)) {
        bool is_ending = guard.tree.terminates_orphans;
        if (is_ending) {
            // This one needs no /proc.
            if (guard.command) signal_if_child(guard.command, -1);
            each_number("/proc", signal_if_child);
        }
        struct pollfd waiting[2] = {{signals, POLLIN, 0}, {guard.channel, POLLIN, 0}};
        poll(waiting, 2, is_ending ? scan_milliseconds : -1);
        // A signal to the whole group can end the command before the owner has reported it.
        struct signalfd_siginfo info;
        while (read(signals, &info, sizeof info) > 0) step(martlet_tree_signalled, info.ssi_signo);
        if (!waiting[1].revents) continue;
        struct request request;
        if (read(guard.channel, &request, sizeof request) != sizeof request) {
            guard.channel = -1;
            request = (struct request){martlet_tree_stop, INT64_MAX};
        }
        step((enum martlet_tree_event)request.event, request.value);
    }
}

pid_t martlet_start_guarded(char *const command[], char *const environment[],
                            const int *descriptors, struct martlet_guard_options options,
                            int *channel) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) return -errno;
    // If the guard is killed, its children come to this process.
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    sigset_t all, before;
    sigfillset(&all);
    if (martlet_outlives_terminal(SIGHUP)) sigdelset(&all, SIGHUP);
    // The owner's handlers must not run in the guard.
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t owner = getpid(), child = fork();
    if (child == 0) {
        prctl(PR_SET_NAME, "kvctl-guard");
        if (options.has_own_group) setpgid(0, 0);
        prctl(PR_SET_CHILD_SUBREAPER, 1);
        guard.tree.grace_milliseconds = options.grace_milliseconds;
        guard.tree.stop_signal = options.stop_signal;
        guard.owner = owner;
        guard.channel = ends[1];
        guard.descriptors = descriptors;
        close(ends[0]);
        dup2(options.error_descriptor, STDERR_FILENO);
        each_number("/proc/self/fd", close_unless_inherited);
        int signals = signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
        guard.command =
            signals < 0 ? -errno : start_command(command, (char **)environment, options);
        report(guard.command);
        if (guard.command > 0) guard_until_end(signals);
        _exit(guard.has_killed ? martlet_guard_has_killed : 0);
    }
    if (child < 0) child = -errno;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    close(ends[1]);
    if (child < 0) close(ends[0]);
    *channel = ends[0];
    return child;
}
