#ifndef MARTLET_CALLOCATIONS_H
#define MARTLET_CALLOCATIONS_H

#include <stdint.h>

/// The number of calls to malloc, calloc, realloc and related functions in this process.
uint64_t martlet_allocations(void);

#endif
