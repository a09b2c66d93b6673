import Foundation
import MartletProcessSupport
import Testing

/// Interrupts the first attempt of each of a member's file system calls.
///
/// Real signals hit calls at random, so a preloaded library returns `EINTR` instead.
@Suite("Interrupted system calls", .needs(.cc), .serialized)
struct InterruptedCallsTests {
    private static let library = """
        #define _GNU_SOURCE
        #include <errno.h>
        #include <fcntl.h>
        #include <stdarg.h>
        #include <stdio.h>
        #include <stdlib.h>
        #include <string.h>
        #include <sys/syscall.h>
        #include <unistd.h>

        /* Fails every other call with EINTR. */
        static int interrupted(unsigned *calls) {
            if (__atomic_fetch_add(calls, 1, __ATOMIC_RELAXED) % 2) return 0;
            errno = EINTR;
            return 1;
        }

        static int is_data(const char *path) {
            const char *directory = getenv("MARTLET_TEST_DIRECTORY");
            return directory && strncmp(path, directory, strlen(directory)) == 0;
        }

        static int open_file(const char *path, int flags, va_list more) {
            static unsigned calls;
            int mode = flags & O_CREAT ? va_arg(more, int) : 0;
            if (is_data(path) && interrupted(&calls)) return -1;
            return syscall(SYS_openat, AT_FDCWD, path, flags, mode);
        }

        int open(const char *path, int flags, ...) {
            va_list more;
            va_start(more, flags);
            int result = open_file(path, flags, more);
            va_end(more);
            return result;
        }

        int open64(const char *path, int flags, ...) {
            va_list more;
            va_start(more, flags);
            int result = open_file(path, flags, more);
            va_end(more);
            return result;
        }

        int ftruncate(int file, off_t size) {
            static unsigned calls;
            return interrupted(&calls) ? -1 : syscall(SYS_ftruncate, file, size);
        }

        int ftruncate64(int file, off_t size) { return ftruncate(file, size); }

        int fdatasync(int file) {
            static unsigned calls;
            return interrupted(&calls) ? -1 : syscall(SYS_fdatasync, file);
        }

        /* Reports on standard error which file was synced. */
        int fsync(int file) {
            static unsigned calls;
            char name[64], path[4096];
            if (interrupted(&calls)) return -1;
            snprintf(name, sizeof name, "/proc/self/fd/%d", file);
            ssize_t length = readlink(name, path, sizeof path - 1);
            if (length > 0) dprintf(2, "synced %.*s\\n", (int)length, path);
            return syscall(SYS_fsync, file);
        }
        """

    @Test("are retried, and the parent of a new data directory is synced")
    func interrupted() async throws {
        let cluster = try ProcessCluster(size: 1, extraArguments: ["--snapshot-count", "100"])
        let source = cluster.directory.appendingPathComponent("interrupted.c").path
        let library = cluster.directory.appendingPathComponent("interrupted.so").path
        try Self.library.write(toFile: source, atomically: true, encoding: .utf8)
        let compiled = try run("cc", ["-shared", "-fPIC", "-o", library, source])
        try #require(compiled.code == 0, "\(compiled.errors)")
        cluster.environment = [
            "LD_PRELOAD": library, "MARTLET_TEST_DIRECTORY": cluster.dataDirectory(0),
        ]
        for start in 0..<2 {
            try cluster.start(0)
            try await cluster.waitUntilServing()
            let client = try await cluster.connect()
            for number in 0..<300 { _ = try await client.put("\(start)/\(number)", "value") }
            try await eventually("\(cluster.log(0))") {
                cluster.log(0).contains("snapshot written")
            }
            #expect(try await client.all(prefix: "\(start)/").count == 300)
            await client.connection.close()
            #expect(cluster.terminate(0) == 0, "\(cluster.log(0))")
        }
        // Confirms that the library was loaded.
        #expect(cluster.log(0).contains("synced \(cluster.dataDirectory(0))\n"))
        #expect(cluster.log(0).contains("synced \(cluster.directory.path)\n"), "\(cluster.log(0))")
    }
}
