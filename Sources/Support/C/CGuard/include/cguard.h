#ifndef MARTLET_CGUARD_H
#define MARTLET_CGUARD_H

// For `mallopt`, which Swift's Glibc module lacks.
#include <malloc.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/// A signal that reached this process.
struct martlet_signal {
    int32_t number;
    /// 1 if the terminal sent it, in which case every foreground process received it.
    int32_t is_from_terminal;
    /// The sending process; 0 for the kernel, and from outside of this PID namespace.
    pid_t sender;
    /// The arrival time on the monotonic clock.
    int64_t nanoseconds;
};

/// Installs handlers for these signals. Returns a descriptor from which `struct martlet_signal` can
/// be read, or a negative errno value. Call it only once.
int martlet_catch_signals(const int *numbers, int count);

/// True for SIGHUP if it is ignored, as under `nohup`. No handler is installed for it then.
int martlet_outlives_terminal(int number);

/// Creates a file in memory. Swift's Glibc module lacks `memfd_create`.
int martlet_memory_file(void);

/// Calls `syncfs`, which that module lacks too.
int martlet_sync_file_system(int descriptor);

// MARK: - The rules for a process tree

enum __attribute__((enum_extensibility(closed))) martlet_tree_event {
    /// Send the signal `value` to the command.
    martlet_tree_send,
    /// kvctl has received the signal `value`.
    martlet_tree_signalled,
    /// Stop the tree within `value` milliseconds.
    martlet_tree_stop,
    /// The command has exited: by the signal `value`, or by itself if that is 0.
    martlet_tree_exited,
    /// No restart follows, so a command that has exited by itself may leave daemons behind.
    martlet_tree_release,
};

/// The state of a command and its descendants. Its functions are pure. They are in C because they
/// must still run after kvctl's death.
struct martlet_tree {
    /// What asks the command to stop; 0 for TERM. Orphans always get TERM.
    int stop_signal;
    int64_t grace_milliseconds;
    /// The time at which all remaining processes are killed, if `has_deadline`.
    int64_t deadline_milliseconds;
    bool has_deadline, has_exited, is_released;
    /// Whether the rest of the tree ends with the command.
    bool is_signalled;
    bool terminates_orphans;
};

/// Returns the signal to send to the command, or 0.
int martlet_tree_step(struct martlet_tree *tree, enum martlet_tree_event event, int64_t value,
                      int64_t now_milliseconds);

/// The signal that is due for a child of the guard, or 0.
int martlet_tree_signal(const struct martlet_tree *tree, bool is_command, bool has_had_term,
                        int64_t now_milliseconds);

/// Whether the guard may exit although it has children.
bool martlet_tree_is_abandoned(const struct martlet_tree *tree);

// MARK: - The guard process

struct martlet_guard_options {
    /// Bit N resets signal N to its default action for the command.
    uint64_t default_signals;
    int64_t grace_milliseconds;
    int stop_signal;
    /// What the command receives if the guard is killed.
    int death_signal;
    /// Replaces the command's stdin and stdout by /dev/null.
    bool is_quiet;
    /// Gives the guard and the command a new process group each. The guard then survives a KILL to
    /// either of the other groups, and the command can name its group by its own process ID.
    bool has_own_group;
    /// The descriptor that becomes the command's stderr.
    int error_descriptor;
};

/// The guard's exit code if the deadline has made it kill a process.
enum { martlet_guard_has_killed = 1 };

/// Starts a command, looked up in PATH, under a small process that adopts its orphans and applies
/// the rules above. The command inherits the standard streams and `descriptors`, which ends in -1.
///
/// The guard writes two `int32_t` to `channel`: the command's process ID or a negative errno value,
/// and later its wait status. It stops the tree if the channel closes, and exits when the
/// tree is gone or abandoned. Returns the guard's process ID, or a negative errno value.
pid_t martlet_start_guarded(char *const command[], char *const environment[],
                            const int *descriptors, struct martlet_guard_options options,
                            int *channel);

void martlet_guard_request(int channel, enum martlet_tree_event event, int64_t value);

#endif
