#include "prepare.h"

#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

extern char **environ;

// By default all tests start at once on one small thread pool, where those with timeouts starve. A
// package has no other way to change that default. Scripts/test.sh runs several processes instead.
static void run_tests_serially(void) {
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", "1", 0);
}

static bool starts_with(const char *text, const char *prefix) {
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool is_user_setting(const char *entry) {
    if (starts_with(entry, "MARTLET_TEST_") || starts_with(entry, "MARTLET_UPDATE_")) return false;
    return starts_with(entry, "MARTLET_") || starts_with(entry, "ETCD") ||
           starts_with(entry, "CONSUL_") || starts_with(entry, "OTEL_");
}

// After `eval "$(Scripts/cluster.sh env)"`, the programs under test would use the user's cluster.
static void forget_user_settings(void) {
    char **kept = environ;
    for (char **entry = environ; *entry; entry++) {
        if (!is_user_setting(*entry)) *kept++ = *entry;
    }
    *kept = NULL;
}

static void do_nothing(int number) { (void)number; }

// nohup ignores HUP, and a script's background job ignores INT and QUIT. Child processes inherit an
// ignored signal, but not a handler. With an empty handler this process still survives the signal,
// and the programs under test start with the default action.
static void stop_passing_on_ignored_signals(void) {
    const int numbers[] = {SIGHUP, SIGINT, SIGQUIT};
    for (size_t index = 0; index < sizeof numbers / sizeof *numbers; index++) {
        struct sigaction action;
        if (sigaction(numbers[index], NULL, &action) != 0 || action.sa_handler != SIG_IGN) continue;
        action.sa_handler = do_nothing;
        action.sa_flags = SA_RESTART;
        sigaction(numbers[index], &action, NULL);
    }
}

// One test opens 1,000 connections, and the usual soft limit is 1,024 files.
static void raise_open_file_limit(void) {
    const rlim_t wanted = 4096;
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted) return;
    limit.rlim_cur = limit.rlim_max < wanted ? limit.rlim_max : wanted;
    setrlimit(RLIMIT_NOFILE, &limit);
}

__attribute__((constructor)) void martlet_prepare_test_process(void) {
    forget_user_settings();
    run_tests_serially();
    stop_passing_on_ignored_signals();
    raise_open_file_limit();
}
