#include "cjemalloc.h"

#include <jemalloc/jemalloc.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/resource.h>

// jemalloc reads this at startup. All threads share one arena: with one per thread, a member with 1
// M keys used 558 MB after a restart instead of 486.
const char *malloc_conf = "narenas:1";

// jemalloc keeps freed address space mapped, which an rlimit counts although it takes no memory. After a
// burst of large writes, that was 100 MiB of a limit of 256 MiB. Under a limit above 1 GiB, the
// gaps between its mappings could exceed vm.max_map_count.
static void unmap_freed_memory_under_rlimit(void) {
    const int resources[] = {RLIMIT_DATA, RLIMIT_AS};
    for (int index = 0; index < 2; index++) {
        struct rlimit limit;
        if (getrlimit(resources[index], &limit) == 0 && limit.rlim_cur <= (rlim_t)1 << 30) {
            malloc_conf = "narenas:1,retain:false";
        }
    }
}

// jemalloc reads its settings at the first allocation, which a library's constructor makes.
__attribute__((section(".preinit_array"), used)) static void (*const before_first_allocation)(void) =
    unmap_freed_memory_under_rlimit;

static uint64_t allocated_by_this_thread(void) {
    uint64_t bytes = 0;
    size_t length = sizeof bytes;
    mallctl("thread.allocated", &bytes, &length, NULL, 0);
    return bytes;
}

const char *martlet_jemalloc_version(void) {
    const char *version = NULL;
    size_t length = sizeof version;
    uint64_t before = allocated_by_this_thread();
    // Volatile, because a compiler may optimize away an unused allocation.
    void *volatile piece = malloc(64);
    int counted = allocated_by_this_thread() > before;
    free(piece);
    mallctl("version", &version, &length, NULL, 0);
    return counted ? version : NULL;
}

void martlet_jemalloc_decay(void) { mallctl("arena.0.decay", NULL, NULL, NULL, 0); }
