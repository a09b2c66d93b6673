import Glibc

/// Retries a system call that fails with `EINTR`.
///
/// Any signal handler, such as a library's or a profiler's, can interrupt a call. According to the
/// manual pages (section 2), `EINTR` means the following for the calls that this program uses:
/// - `open`, `ftruncate`: the call had no effect, or is idempotent.
/// - `fsync`, `fdatasync`: only the wait was interrupted. No write failed: dirty data is still
///   pending, and the next call waits for it. Write errors have their own codes and are never
///   retried.
/// - `pread`, `pwrite`: no byte was transferred; otherwise they return the count.
/// - `close` must not be retried: the descriptor is closed, and its number may have been reused.
/// - `rename`, `unlink` and `mkdir` never return `EINTR`.
package func uninterrupted(_ call: () -> Int32) -> Int32 {
    while true {
        let result = call()
        if result >= 0 || errno != EINTR { return result }
    }
}
