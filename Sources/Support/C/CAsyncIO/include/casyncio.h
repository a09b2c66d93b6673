#ifndef MARTLET_CASYNCIO_H
#define MARTLET_CASYNCIO_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/// `O_DIRECT`, which bypasses the page cache. Glibc hides it from Swift.
extern const int martlet_open_directly;

/// Creates an AIO context for one write at a time, and an eventfd that becomes readable when the
/// write has completed. Returns 0 or an errno value.
int martlet_asyncio_open(unsigned long *context, int *signal);

/// Submits a write that completes when its bytes are durable. Returns 0 or an errno value, which is
/// EAGAIN if submitting would block. The bytes must not change until the write has completed.
int martlet_asyncio_begin(unsigned long context, int file, const void *bytes, size_t count,
                          off_t offset, int signal);

/// Polls for completion. Returns 0 if the write is still in progress. Otherwise returns 1 and sets
/// `result` to the number of bytes written or a negative errno value.
int martlet_asyncio_take(unsigned long context, int64_t *result);

#endif
