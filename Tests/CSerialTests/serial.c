#include "serial.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>

__attribute__((constructor)) void martlet_run_tests_serially(void) {
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", "1", 0);
}

static void do_nothing(int number) { (void)number; }

// nohup ignores HUP, and a script's background job ignores INT and QUIT. Child processes inherit an
// ignored signal, but not a handler. With an empty handler this process still survives the signal,
// and the programs under test start with the default action.
__attribute__((constructor)) static void stop_passing_on_ignored_signals(void) {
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
__attribute__((constructor)) static void raise_open_file_limit(void) {
    const rlim_t wanted = 4096;
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted) return;
    limit.rlim_cur = limit.rlim_max < wanted ? limit.rlim_max : wanted;
    setrlimit(RLIMIT_NOFILE, &limit);
}
