// The processor's prefetch instruction, which Swift cannot emit.
#include <stddef.h>

static inline void martlet_prefetch(const void *start, size_t count) {
    for (size_t offset = 0; offset < count; offset += 64)
        __builtin_prefetch((const char *)start + offset);
}
