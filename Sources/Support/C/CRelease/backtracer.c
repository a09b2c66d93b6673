#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static char *executable(const char *directory, const char *relative, const char *name) {
    char path[PATH_MAX];
    int length = snprintf(path, sizeof path, "%s/%s/%s", directory, relative, name);
    return length < PATH_MAX && access(path, X_OK) == 0 ? strdup(path) : NULL;
}

// Finds the backtracer for a program that contains the Swift runtime; the linker's --wrap option in
// Scripts/staging/linker-options.txt selects this function. The runtime's own search starts from
// argv[0], so a program found through PATH would run ./swift-backtrace, whoever had put it there.
char *__wrap_swift_copyAuxiliaryExecutablePath(const char *name) {
    // The default report shows memory, which may hold secrets. kvserver always sets this variable.
    if (!getenv("SWIFT_BACKTRACE")) return NULL;
    char directory[PATH_MAX];
    if (!realpath("/proc/self/exe", directory)) return NULL;
    *strrchr(directory, '/') = '\0';

    char *beside = executable(directory, ".", name);
    if (beside) return beside;
    // The parent of any other directory is no installation prefix, and could be /tmp.
    const char *last = strrchr(directory, '/');
    return last && strcmp(last, "/bin") == 0 ? executable(directory, "../lib/martlet", name) : NULL;
}
