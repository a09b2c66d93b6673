#ifndef MARTLET_CGUARD_H
#define MARTLET_CGUARD_H

#include <stdint.h>
#include <sys/types.h>

/// A signal that reached this process.
struct martlet_signal {
    int32_t number;
    /// 1 if the terminal sent it, in which case every foreground process received it.
    int32_t is_from_terminal;
    /// The arrival time on the monotonic clock.
    int64_t nanoseconds;
};

/// Installs handlers for these signals. Returns a descriptor from which `struct martlet_signal` can
/// be read, or a negative errno value. Call it only once.
int martlet_catch_signals(const int *numbers, int count);

/// True for SIGHUP if it is ignored, as under `nohup`. No handler is installed for it then.
int martlet_outlives_terminal(int number);

/// Starts a command, looked up in PATH, under a small supervisor process, the guard. The command is
/// signalled however this process ends:
///
/// - The guard forwards signals to the command.
/// - If this process exits, the guard stops the command; see `martlet_guard_stop`.
/// - If the guard is killed, the command gets SIGTERM.
/// - If a signal terminates the command, the guard sends it to the orphans and waits for them.
///
/// The guard then exits with the command's exit code, or 128 + signal. `defaults` are the signals
/// that are reset to their default action for the command. Returns the guard's process ID, or a
/// negative errno value if the command cannot be started. The guard detects this process's exit by
/// `life_descriptor`, so close that only after the guard has exited.
pid_t martlet_start_guarded(char *const command[], char *const environment[],
                            const int *defaults, int default_count, int64_t grace_nanoseconds,
                            int *life_descriptor);

/// Sends SIGTERM to the command. After the grace period, unless that is negative, the guard kills
/// the command and all its descendants.
void martlet_guard_stop(pid_t guard);

/// Sends a signal to the command, without treating it as a request to terminate.
void martlet_guard_send(pid_t guard, int number);

#endif
