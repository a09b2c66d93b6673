import KVCore
import MartletDataDirectory
import MartletDurableLog
import MartletReplica
import NIOCore

/// Loads the newest snapshot on a second thread while recovery reads the log. Only the log can tell
/// whether that snapshot is the one to use, but it almost always is.
final class SnapshotPreloader {
    private var preloaded: (file: String, snapshot: EventLoopFuture<LoadedSnapshot?>)?
    /// It runs until `take` has returned, because a wait for a stopped loop's future never ends.
    private var thread: DiskThread?

    /// Starts loading. It changes nothing in the directory.
    init(directory: String, clusterID: UInt64, limits: StoreLimits) {
        var disk = PosixDisk(directory: directory)
        guard let newest = (try? disk.list())?.compactMap(SnapshotName.index).max() else { return }
        let file: String = SnapshotName.file(newest)
        let thread = DiskThread(directory: directory)
        let snapshot: EventLoopFuture<LoadedSnapshot?> = thread.result { disk in
            try? LoadedSnapshot.load(file, from: &disk, clusterID: clusterID, limits: limits)
        }
        preloaded = (file, snapshot)
        self.thread = thread
    }

    deinit { thread?.close() }

    /// Waits for the snapshot, and returns it if it is the wanted one and could be loaded. Otherwise
    /// it is freed, and recovery loads the file itself and reports any error.
    func take(_ file: String) -> LoadedSnapshot? {
        guard let preloaded = preloaded.take() else { return nil }
        let snapshot: LoadedSnapshot? = try? preloaded.snapshot.wait()
        return preloaded.file == file ? snapshot : nil
    }
}
