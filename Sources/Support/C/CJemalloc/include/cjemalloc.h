#ifndef MARTLET_CJEMALLOC_H
#define MARTLET_CJEMALLOC_H

/// jemalloc's version if it provides this process's `malloc`, or null if another allocator does.
const char *martlet_jemalloc_version(void);

/// Purges the unused pages whose decay time has passed.
void martlet_jemalloc_decay(void);

#endif
