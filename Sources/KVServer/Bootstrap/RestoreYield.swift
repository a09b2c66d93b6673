import Dispatch
import Glibc
import Logging
import MartletDataDirectory
import MartletDurableLog
import MartletReplica
import MartletServiceProcess
import NIOCore

/// Makes a restored member yield to another member's restore. The process re-executes itself, moves
/// its files aside, and joins like an empty member. After a crash at any point, it resumes the same
/// path.
enum RestoreYield {
    /// Returns the record of a member that has yielded and has no new directory yet. The record
    /// replaces the `--initial-…` settings.
    static func pending(in directory: String) -> RestoreRecord? {
        var disk = ReadOnlyDisk(directory: directory)
        defer { disk.closeAll() }
        guard let owner = try? DirectoryOwner(of: &disk) else { return nil }
        return owner.identity == nil || owner.restore?.phase == .yielded ? owner.restore : nil
    }

    static func setFilesAside(
        _ record: RestoreRecord, in directory: String, logger: Logger
    ) throws(LogError) {
        let path = "\(directory)/\(record.yieldedDirectory)"
        guard mkdir(path, 0o700) == 0 || errno == EEXIST else {
            let code = errno
            throw .disk(
                DiskError(
                    kind: .system(code), call: "mkdir", file: path,
                    reason: String(cString: strerror(code))))
        }
        var disk = PosixDisk(directory: directory)
        var target = PosixDisk(directory: path)
        defer {
            disk.closeAll()
            target.closeAll()
        }
        try record.setFilesAside(on: &disk)
        do throws(DiskError) { try target.syncDirectory() } catch { throw .disk(error) }
        logger.notice(
            "this member's restored files were moved aside; they hold no client writes",
            metadata: ["directory": "\(path)"])
    }

    /// Replaces the process image, so that supervisors see no exit.
    ///
    /// - Returns: The error. The function returns only on failure.
    static func restartProcess(halting loop: any EventLoop) -> StartupError {
        // The loop starts threads on demand, as for the first failed request. Linux refuses that
        // during an exec, which would crash the process.
        let halted = DispatchSemaphore(value: 0)
        loop.execute {
            halted.signal()
            while true { pause() }
        }
        halted.wait()
        StandardError.flush()
        // The real path keeps the program's name in `ps`, but an upgrade may have unlinked that
        // file.
        if let path = realpath("/proc/self/exe", nil) { execv(path, CommandLine.unsafeArgv) }
        execvp(CommandLine.arguments[0], CommandLine.unsafeArgv)
        return StartupError(
            "the process cannot restart itself: \(String(cString: strerror(errno)))",
            remedy: "start it again, and it joins the restored cluster")
    }
}
