#define _GNU_SOURCE
#include "CServiceProcess.h"

#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

enum {
    control_bytes =
        CMSG_SPACE(sizeof(struct ucred)) + CMSG_SPACE(MARTLET_MAX_PASSED_DESCRIPTORS * sizeof(int))
};

int martlet_notify_listen(char *name, size_t capacity) {
    int listener = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), on = 1;
    if (listener < 0) return -1;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    socklen_t length = sizeof address;
    // For an address without a name, the kernel chooses one.
    if (setsockopt(listener, SOL_SOCKET, SO_PASSCRED, &on, sizeof on) ||
        bind(listener, (struct sockaddr *)&address, sizeof address.sun_family) ||
        getsockname(listener, (struct sockaddr *)&address, &length)) {
        close(listener);
        return -1;
    }
    snprintf(name, capacity, "@%s", address.sun_path + 1);
    return listener;
}

int martlet_notify_listen_at(const char *path) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof address.sun_path) return -1;
    strcpy(address.sun_path, path);
    int listener = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), on = 1;
    if (listener < 0) return -1;
    if (setsockopt(listener, SOL_SOCKET, SO_PASSCRED, &on, sizeof on) ||
        bind(listener, (struct sockaddr *)&address, sizeof address)) {
        close(listener);
        return -1;
    }
    // The directory's owner could have put a link in its place.
    fchmodat(AT_FDCWD, path, 0666, AT_SYMLINK_NOFOLLOW);
    return listener;
}

struct martlet_notification martlet_notify_receive(int listener, void *text, size_t capacity,
                                                   int *descriptors) {
    _Alignas(struct cmsghdr) char control[control_bytes];
    struct iovec part = {text, capacity};
    struct msghdr message = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control};
    struct martlet_notification result = {.user = (uid_t)-1};
    result.length = TEMP_FAILURE_RETRY(recvmsg(listener, &message, MSG_CMSG_CLOEXEC));
    if (result.length < 0) return result;
    if (message.msg_flags & (MSG_TRUNC | MSG_CTRUNC)) result.length = 0;
    for (struct cmsghdr *item = CMSG_FIRSTHDR(&message); item; item = CMSG_NXTHDR(&message, item)) {
        if (item->cmsg_type == SCM_CREDENTIALS) {
            struct ucred sender;
            memcpy(&sender, CMSG_DATA(item), sizeof sender);
            result.process = sender.pid;
            result.user = sender.uid;
        } else if (item->cmsg_type == SCM_RIGHTS) {
            result.descriptor_count = (item->cmsg_len - CMSG_LEN(0)) / sizeof(int);
            memcpy(descriptors, CMSG_DATA(item), result.descriptor_count * sizeof(int));
        }
    }
    return result;
}

void martlet_notify_send(const char *name, const void *text, size_t length, const int *descriptors,
                         size_t descriptor_count) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t name_length = strlen(name);
    if (name_length == 0 || name_length >= sizeof address.sun_path) return;
    if (descriptor_count > MARTLET_MAX_PASSED_DESCRIPTORS) return;
    memcpy(address.sun_path, name, name_length);
    if (name[0] == '@') address.sun_path[0] = '\0';

    _Alignas(struct cmsghdr) char control[control_bytes] = {0};
    struct iovec part = {(void *)text, length};
    struct msghdr message = {.msg_name = &address, .msg_iov = &part, .msg_iovlen = 1};
    message.msg_namelen = offsetof(struct sockaddr_un, sun_path) + name_length;
    if (descriptor_count > 0) {
        size_t bytes = descriptor_count * sizeof(int);
        message.msg_control = control;
        message.msg_controllen = CMSG_SPACE(bytes);
        struct cmsghdr *item = CMSG_FIRSTHDR(&message);
        item->cmsg_level = SOL_SOCKET;
        item->cmsg_type = SCM_RIGHTS;
        item->cmsg_len = CMSG_LEN(bytes);
        memcpy(CMSG_DATA(item), descriptors, bytes);
    }
    int sender = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (sender < 0) return;
    TEMP_FAILURE_RETRY(sendmsg(sender, &message, MSG_NOSIGNAL));
    close(sender);
}
