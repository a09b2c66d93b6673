#pragma once

#include <sys/types.h>

// The sockets of sd_notify(3). Swift cannot import the macros for their control messages.

/// Linux's limit of descriptors in one message.
#define MARTLET_MAX_PASSED_DESCRIPTORS 253

/// Binds a socket to an unused abstract name, which it writes as `@NAME`. Returns -1 on failure.
int martlet_notify_listen(char *name, size_t capacity);

/// Binds a socket to a new path, to which every user may send. Returns -1 on failure.
int martlet_notify_listen_at(const char *path);

struct martlet_notification {
    /// -1 if no message is waiting, and 0 if it did not fit.
    ssize_t length;
    pid_t process;
    uid_t user;
    size_t descriptor_count;
};

/// Takes one message without blocking. `descriptors` needs room for Linux's limit.
struct martlet_notification martlet_notify_receive(int listener, void *text, size_t capacity,
                                                   int *descriptors);

/// Sends one message to a path or `@NAME`. A failure is ignored.
void martlet_notify_send(const char *name, const void *text, size_t length, const int *descriptors,
                         size_t descriptor_count);
