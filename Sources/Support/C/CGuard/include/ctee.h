#ifndef MARTLET_CTEE_H
#define MARTLET_CTEE_H

#include <stddef.h>
#include <sys/types.h>

enum { martlet_tee_capacity = 2048 };

/// Starts a process that copies a new pipe to stderr, and remembers its last bytes. It ends with the
/// pipe's last writer, so a command keeps its stderr after this process has gone. Call it once.
///
/// Returns the process ID, or a negative errno value.
pid_t martlet_start_tee(int *write_end);

/// Copies the end of what was written since the last call to a buffer of `martlet_tee_capacity` bytes,
/// and returns its length. It waits briefly for the bytes that are still in the pipe.
size_t martlet_take_tee_tail(unsigned char *buffer);

#endif
