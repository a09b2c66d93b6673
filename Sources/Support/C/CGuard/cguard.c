// Process control that needs a signal handler or code between fork and exec. Swift can provide
// neither, because its runtime may take locks or allocate at any point.

#define _GNU_SOURCE
#include "cguard.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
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
    struct martlet_signal note = {number, info->si_code == SI_KERNEL, now_nanoseconds()};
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

// MARK: - The guard process

static const int passed_on[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2};
enum { passed_on_count = sizeof passed_on / sizeof passed_on[0] };

/// The owner's requests are the values of a real-time signal: a signal number, or this one.
enum { request_stop = 0 };

void martlet_guard_send(pid_t guard, int number) {
    sigqueue(guard, SIGRTMIN, (union sigval){.sival_int = number});
}

void martlet_guard_stop(pid_t guard) { martlet_guard_send(guard, request_stop); }

static void close_others(int first, int second) {
    int low = first < second ? first : second, high = first < second ? second : first;
    if (low > 3) syscall(SYS_close_range, 3u, (unsigned)low - 1, 0u);
    if (high > low + 1) syscall(SYS_close_range, (unsigned)low + 1, (unsigned)high - 1, 0u);
    syscall(SYS_close_range, (unsigned)high + 1, ~0u, 0u);
}

/// Sends a signal to all children. After the command has exited, those are its orphans.
static void signal_children(int number) {
    char path[64], text[4096];
    snprintf(path, sizeof path, "/proc/self/task/%d/children", (int)getpid());
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) return;
    ssize_t count = read(file, text, sizeof text - 1);
    close(file);
    if (count <= 0) return;
    text[count] = 0;
    for (char *rest = text, *end; (void)0, 1; rest = end) {
        long child = strtol(rest, &end, 10);
        if (end == rest) return;
        if (child > 1) kill((pid_t)child, number);
    }
}

/// Starts the command, using only functions that are safe between fork and exec.
static pid_t start_command(char *const command[], char *const environment[], const int *defaults,
                           int default_count, int *failure) {
    volatile int error = 0;
    pid_t guard = getpid();
    pid_t child = vfork();
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGTERM);
        if (getppid() != guard) _exit(127);
        struct sigaction usual = {0};
        usual.sa_handler = SIG_DFL;
        for (int index = 0; index < default_count; index++) {
            sigaction(defaults[index], &usual, NULL);
        }
        sigset_t none;
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        execvpe(command[0], command, environment);
        error = errno;
        _exit(127);
    }
    if (child < 0) error = errno;
    *failure = error;
    return child;
}

static int exit_code(int status) {
    return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}

struct guard {
    pid_t owner;
    pid_t command;
    int signals;
    int owner_life;
    /// The signal to send to the command's orphans; 0 until termination is requested.
    int ending;
    int code;
    int is_command_running;
    /// Negative if the command is never killed.
    int64_t grace_nanoseconds;
    /// The time at which all remaining processes are killed; 0 until a stop is requested.
    int64_t deadline_nanoseconds;
};

static void pass_on(struct guard *guard, int number) {
    if (guard->is_command_running) {
        kill(guard->command, number);
    } else {
        signal_children(number);
    }
}

static void stop(struct guard *guard) {
    guard->ending = SIGTERM;
    pass_on(guard, SIGTERM);
    if (guard->grace_nanoseconds >= 0 && guard->deadline_nanoseconds == 0) {
        guard->deadline_nanoseconds = now_nanoseconds() + guard->grace_nanoseconds;
    }
}

/// Kills all children once the grace period is over. Their own children are then reparented to the
/// guard, and killed by the next call. Returns the timeout for `poll`.
static int enforce_deadline(struct guard *guard) {
    if (guard->deadline_nanoseconds == 0) return -1;
    int64_t milliseconds = (guard->deadline_nanoseconds - now_nanoseconds()) / 1000000;
    if (milliseconds > 0) return milliseconds < 60000 ? (int)milliseconds : 60000;
    if (guard->is_command_running) kill(guard->command, SIGKILL);
    signal_children(SIGKILL);
    return 10;
}

static void take_signal(struct guard *guard) {
    struct signalfd_siginfo info;
    if (read(guard->signals, &info, sizeof info) != sizeof info) return;
    int number = (int)info.ssi_signo;
    if (number == SIGCHLD) return;
    if (number == SIGRTMIN) {
        if ((pid_t)info.ssi_pid != guard->owner) return;
        if (info.ssi_int == request_stop) {
            stop(guard);
        } else if (guard->is_command_running) {
            kill(guard->command, info.ssi_int);
        }
        return;
    }
    int is_ending = number != SIGUSR1 && number != SIGUSR2;
    if (is_ending) guard->ending = number;
    // A signal from the terminal has already reached the command.
    if (info.ssi_code != SI_KERNEL && (pid_t)info.ssi_pid == guard->owner) pass_on(guard, number);
}

/// Reaps the children that have exited. Returns 0 when no child is left.
static int reap(struct guard *guard) {
    int status;
    pid_t child;
    while ((child = waitpid(-1, &status, WNOHANG)) > 0) {
        if (child != guard->command) continue;
        guard->is_command_running = 0;
        guard->code = exit_code(status);
        if (WIFSIGNALED(status)) guard->ending = WTERMSIG(status);
        // A SIGKILL was aimed only at the command, so its orphans get SIGTERM.
        if (guard->ending == SIGKILL) guard->ending = SIGTERM;
        if (guard->ending) signal_children(guard->ending);
    }
    return child == 0;
}

static void guard_until_end(struct guard *guard) {
    while (reap(guard) && (guard->is_command_running || guard->ending)) {
        struct pollfd waiting[2] = {{guard->signals, POLLIN, 0}, {guard->owner_life, POLLIN, 0}};
        if (poll(waiting, 2, enforce_deadline(guard)) < 0) continue;
        if (waiting[0].revents) take_signal(guard);
        if (waiting[1].revents) {
            // Nothing is ever written to this pipe, so an event means that the owner has exited.
            guard->owner_life = -1;
            stop(guard);
        }
    }
}

static void run_guard(struct guard *guard, int started, char *const command[],
                      char *const environment[], const int *defaults, int default_count) {
    prctl(PR_SET_NAME, "kvctl-guard");
    close_others(guard->owner_life, started);
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    sigset_t wanted;
    sigemptyset(&wanted);
    sigaddset(&wanted, SIGCHLD);
    sigaddset(&wanted, SIGRTMIN);
    for (int index = 0; index < passed_on_count; index++) sigaddset(&wanted, passed_on[index]);
    // An ignored signal never reaches a signalfd, and the owner's handlers must not run here.
    struct sigaction usual = {0};
    usual.sa_handler = SIG_DFL;
    for (int number = 1; number < NSIG; number++) {
        struct sigaction present;
        if (martlet_outlives_terminal(number) || sigaction(number, NULL, &present) != 0) continue;
        if (present.sa_handler != SIG_IGN || sigismember(&wanted, number) == 1) {
            sigaction(number, &usual, NULL);
        }
    }
    guard->signals = signalfd(-1, &wanted, SFD_CLOEXEC | SFD_NONBLOCK);
    int failure = 0;
    guard->command = start_command(command, environment, defaults, default_count, &failure);
    guard->is_command_running = 1;
    ssize_t written = write(started, &failure, sizeof failure);
    (void)written;
    close(started);
    if (failure) _exit(127);
    sigprocmask(SIG_SETMASK, &wanted, NULL);
    guard_until_end(guard);
    _exit(guard->code);
}

pid_t martlet_start_guarded(char *const command[], char *const environment[],
                            const int *defaults, int default_count, int64_t grace_nanoseconds,
                            int *life_descriptor) {
    int life[2], started[2];
    if (pipe2(life, O_CLOEXEC) != 0) return -errno;
    if (pipe2(started, O_CLOEXEC) != 0) {
        int error = errno;
        close(life[0]);
        close(life[1]);
        return -error;
    }
    struct guard guard = {
        .owner = getpid(), .owner_life = life[0], .grace_nanoseconds = grace_nanoseconds};
    sigset_t all, before;
    sigfillset(&all);
    // The owner's handlers must not run in the guard.
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t child = fork();
    if (child == 0) run_guard(&guard, started[1], command, environment, defaults, default_count);
    int error = child < 0 ? errno : 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    close(life[0]);
    close(started[1]);
    if (child > 0) {
        ssize_t count;
        do count = read(started[0], &error, sizeof error);
        while (count < 0 && errno == EINTR);
        if (count != sizeof error) error = ECHILD;
        if (error) waitpid(child, NULL, 0);
    }
    close(started[0]);
    if (error) {
        close(life[1]);
        return -error;
    }
    *life_descriptor = life[1];
    return child;
}
