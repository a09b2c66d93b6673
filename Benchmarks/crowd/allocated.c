// Preloaded into a member of any release: counts the bytes that it allocates, in the file that
// ALLOCATED_FILE names.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>

static atomic_uint_least64_t early;
static atomic_uint_least64_t *total = &early;

__attribute__((constructor)) static void map_total(void) {
    int file = open(getenv("ALLOCATED_FILE"), O_RDWR | O_CLOEXEC);
    total = mmap(NULL, sizeof *total, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (total == MAP_FAILED) abort();
}

void *malloc(size_t size) {
    static void *(*next)(size_t);
    if (next == NULL) next = dlsym(RTLD_NEXT, "malloc");
    atomic_fetch_add_explicit(total, size, memory_order_relaxed);
    return next(size);
}
