#include <sys/types.h>

// Replaces the C library's function in our programs, whose own code calls `nice` instead.
//
// Dispatch gives each worker thread a fixed nice value, and has no setting against that. With
// privileges, this overrides the operator's value, also for the commands that a worker starts.
// Without them, it fails and writes "Failed to set thread priority" to the system log.
int setpriority(int which, id_t who, int value) {
    (void)which, (void)who, (void)value;
    return 0;
}
