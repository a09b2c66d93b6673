// What the static kvctl needs to run in any root directory.
#include <nss.h>
#include <stdio.h>
#include <unistd.h>

// glibc loads NSS modules, iconv modules and libidn2 through this function. The root's own belong to
// another C library, and could crash the program. Each caller handles a failure.
void *__wrap___libc_dlopen_mode(const char *name, int mode) { return NULL; }

// nsswitch.conf may name only modules, such as `resolve`. These two are built in since glibc 2.34.
__attribute__((constructor)) static void use_builtin_resolver(void) {
    __nss_configure_lookup("hosts", "files dns");
}

// Without /proc, the Swift runtime finds no arguments, so every command would print the examples and succeed.
__attribute__((constructor)) static void require_proc(void) {
    if (access("/proc/self/maps", F_OK) == 0) return;
    fputs("kvctl: /proc is missing; mount it with: mount -t proc proc /proc\n", stderr);
    _exit(1);
}
