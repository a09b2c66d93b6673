#define _GNU_SOURCE
#include "ctee.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { max_wait_milliseconds = 200, max_descriptor = 1024 };

/// Shared by both processes.
static struct {
    atomic_bool is_copying;
    atomic_size_t count;
    unsigned char ring[martlet_tee_capacity];
} *tail;

static int pipe_end = -1;
static size_t taken;

/// Another process may have made stderr nonblocking. After any other error, the bytes are dropped.
static void write_all(const unsigned char *bytes, size_t count) {
    while (count > 0) {
        ssize_t written = write(STDERR_FILENO, bytes, count);
        if (written < 0 && errno != EAGAIN) return;
        if (written < 0) {
            poll(&(struct pollfd){STDERR_FILENO, POLLOUT, 0}, 1, -1);
        } else {
            bytes += written;
            count -= written;
        }
    }
}

static void copy_until_end(void) {
    static unsigned char chunk[64 << 10];
    while (true) {
        poll(&(struct pollfd){STDIN_FILENO, POLLIN, 0}, 1, -1);
        tail->is_copying = true;
        ssize_t count = read(STDIN_FILENO, chunk, sizeof chunk);
        if (count <= 0) return;
        size_t start = tail->count;
        for (ssize_t index = 0; index < count; index++) {
            tail->ring[(start + index) % martlet_tee_capacity] = chunk[index];
        }
        tail->count = start + count;
        write_all(chunk, count);
        tail->is_copying = false;
    }
}

pid_t martlet_start_tee(int *write_end) {
    int ends[2];
    tail = mmap(NULL, sizeof *tail, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (tail == MAP_FAILED || pipe2(ends, O_CLOEXEC) != 0) return -errno;
    // The copy keeps them blocked, so that a signal to the whole group loses no last words.
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t child = fork();
    if (child == 0) {
        prctl(PR_SET_NAME, "kvctl-stderr");
        dup2(ends[0], STDIN_FILENO);
        close(STDOUT_FILENO);
        close(ends[1]);
        for (int other = STDERR_FILENO + 1; other < max_descriptor; other++) close(other);
        copy_until_end();
        _exit(0);
    }
    if (child < 0) child = -errno;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    close(ends[0]);
    *write_end = pipe_end = ends[1];
    return child;
}

size_t martlet_take_tee_tail(unsigned char *buffer) {
    for (int waited = 0; waited < max_wait_milliseconds; waited++) {
        int unread = 0;
        ioctl(pipe_end, FIONREAD, &unread);
        if (unread == 0 && !tail->is_copying) break;
        poll(NULL, 0, 1);
    }
    size_t end = tail->count;
    size_t count = end - taken < martlet_tee_capacity ? end - taken : martlet_tee_capacity;
    for (size_t index = 0; index < count; index++) {
        buffer[index] = tail->ring[(end - count + index) % martlet_tee_capacity];
    }
    taken = end;
    return count;
}
