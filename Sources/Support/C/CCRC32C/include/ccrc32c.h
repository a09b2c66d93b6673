#ifndef MARTLET_CCRC32C_H
#define MARTLET_CCRC32C_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// Initializes the tables; call it once, before any other thread uses them. Returns false if this
/// processor has no CRC-32C instruction.
bool martlet_crc32c_prepare(void);

/// Extends a checksum (initially 0) over `count` bytes. Requires that `martlet_crc32c_prepare` has
/// returned true.
uint32_t martlet_crc32c_extend(uint32_t checksum, const void *bytes, size_t count);

#endif
