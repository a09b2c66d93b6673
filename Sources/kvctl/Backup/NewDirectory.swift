import Glibc
import KVCore
import MartletClientCommand
import MartletDataDirectory
import MartletDurableLog
import MartletReplica

/// Creates the data directory of a restore, completely or not at all.
///
/// The `identity` file is renamed into place last. Without it, no member starts on the snapshot.
enum NewDirectory {
    /// The entries that an empty directory may have. A mount point has `lost+found`.
    private static let ignored: Set<String> = ["lock", "lost+found"]

    /// Rejects a directory that is not empty.
    static func check(_ path: String) throws(CommandFailure) {
        var disk = PosixDisk(directory: path, isReadOnly: true)
        let files: [String]
        do throws(DiskError) {
            files = try disk.list()
        } catch {
            guard error.kind == .missing else { throw CommandFailure("\(error)") }
            return
        }
        guard let file = files.first(where: { !ignored.contains($0) }) else { return }
        throw CommandFailure(
            """
            \(path) is not empty (it contains \"\(file)\"); nothing was changed. Restore into another directory \
            with --data-dir, or move this one away
            """)
    }

    /// Creates the directory of a new cluster's first member.
    static func create(
        _ path: String, _ identity: DirectoryIdentity, _ state: RestoredState,
        _ record: RestoreRecord?, origin: RestoreOrigin, fencing: FencingPlan?, lone: LoneRestore?
    ) throws(CommandFailure) {
        DeferredSignal.startDeferring()
        let wasThere = access(path, F_OK) == 0
        let lock: DirectoryLock
        do throws(DirectoryLockError) {
            lock = try DirectoryLock(directory: path)
        } catch {
            let create = "sudo install -d -o martlet -g martlet -m 0700 \(path.shellQuoted)"
            let hint: String = wasThere ? "" : ". For the packaged service, first run: \(create)"
            throw CommandFailure("\(error.cause); \(error.remedy)\(hint)")
        }
        // Check again under the lock, because another process may have written to the directory.
        try check(path)
        var disk = InterruptibleDisk(directory: path)
        do throws(LogError) {
            try record?.save(to: &disk)
            try fencing?.save(to: &disk)
            try RestoreMark(identity, source: origin.sourceClusterID).save(to: &disk)
            try origin.save(to: &disk)
            try lone?.save(to: &disk)
            try RecoveredReplica.initialize(&disk, identity: identity, state: state)
            do throws(DiskError) {
                try PosixDisk(directory: path).syncParentDirectory()
            } catch {
                throw .disk(error)
            }
        } catch {
            disk.closeAll()
            clear(path, wasThere: wasThere)
            if let number = DeferredSignal.number { throw CommandFailure("", status: 128 + number) }
            throw failure(error)
        }
        try giveFilesToOwner(of: path)
        withExtendedLifetime(lock) {}
    }

    /// After `sudo kvctl` into a directory of the server's user, that user must own the files.
    private static func giveFilesToOwner(of path: String) throws(CommandFailure) {
        var owner = stat()
        guard geteuid() == 0, stat(path, &owner) == 0, owner.st_uid != 0 else { return }
        var disk = PosixDisk(directory: path, isReadOnly: true)
        for file in (try? disk.list()) ?? [] where file != "lost+found" {
            guard lchown("\(path)/\(file)", owner.st_uid, owner.st_gid) == 0 else {
                throw FileIO.failure("restored, but cannot change the owner of", "\(path)/\(file)")
            }
        }
    }

    private static func failure(_ error: LogError) -> CommandFailure {
        guard case .disk(let error) = error else { return CommandFailure("\(error)") }
        return switch error.kind {
        case .noSpace:
            CommandFailure(
                "\(error); free space there, or restore into another directory with --data-dir")
        case .missing, .tooShort, .system: CommandFailure("\(error); check the disk of --data-dir")
        }
    }

    /// Removes the partial output.
    private static func clear(_ path: String, wasThere: Bool) {
        var disk = PosixDisk(directory: path)
        for file in (try? disk.list()) ?? [] where file != "lost+found" { try? disk.remove(file) }
        if !wasThere { rmdir(path) }
    }
}
