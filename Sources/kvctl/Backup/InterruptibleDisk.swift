import Glibc
import MartletDataDirectory
import MartletDurableLog
import MartletServiceProcess
import Synchronization

/// Defers SIGINT, SIGTERM and SIGHUP while the program has work to finish or clean up.
enum DeferredSignal {
    private static let numbers = [SIGINT, SIGTERM, SIGHUP]
    private static let received = Atomic<Int32>(0)

    /// The signal that was received, if any.
    static var number: Int32? {
        let number = received.load(ordering: .relaxed)
        return number == 0 ? nil : number
    }

    /// Starts recording these signals instead of terminating.
    static func startDeferring() {
        // Initialize the static before a signal handler can access it.
        received.store(0, ordering: .relaxed)
        for number in numbers {
            // Keep ignoring a signal that was ignored, as under `nohup`.
            let former = signal(number) { DeferredSignal.received.store($0, ordering: .relaxed) }
            if unsafeBitCast(former, to: Int.self) == unsafeBitCast(SIG_IGN, to: Int.self) {
                signal(number, SIG_IGN)
            }
        }
    }

    /// Restores the default handlers, and raises a recorded signal.
    static func release() {
        for number in numbers {
            let former = signal(number, SIG_DFL)
            if unsafeBitCast(former, to: Int.self) == unsafeBitCast(SIG_IGN, to: Int.self) {
                signal(number, SIG_IGN)
            }
        }
        FirstProcess.exitOnSignals()
        if let number { kill(getpid(), number) }
    }
}

/// A disk whose writes fail after a termination signal, so that the caller can remove its partial
/// output.
struct InterruptibleDisk: Disk {
    private var disk: PosixDisk

    init(directory: String) { disk = PosixDisk(directory: directory) }

    mutating func closeAll() { disk.closeAll() }

    private func check(_ call: String, _ file: String) throws(DiskError) {
        guard DeferredSignal.number != nil else { return }
        throw DiskError(call: call, path: disk.directory + "/" + file, code: EINTR)
    }

    mutating func list() throws(DiskError) -> [String] { try disk.list() }

    mutating func byteCount(of file: String) throws(DiskError) -> Int? {
        try disk.byteCount(of: file)
    }

    mutating func read(_ file: String, offset: Int, byteCount: Int) throws(DiskError) -> [UInt8] {
        try disk.read(file, offset: offset, byteCount: byteCount)
    }

    mutating func create(_ file: String, byteCount: Int) throws(DiskError) {
        try check("create", file)
        try disk.create(file, byteCount: byteCount)
    }

    mutating func write(_ file: String, offset: Int, bytes: [UInt8]) throws(DiskError) {
        try check("write", file)
        try disk.write(file, offset: offset, bytes: bytes)
    }

    mutating func sync(_ file: String) throws(DiskError) {
        try check("sync", file)
        try disk.sync(file)
    }

    mutating func rename(_ file: String, to name: String) throws(DiskError) {
        try check("rename", file)
        try disk.rename(file, to: name)
    }

    mutating func remove(_ file: String) throws(DiskError) { try disk.remove(file) }

    mutating func syncDirectory() throws(DiskError) { try disk.syncDirectory() }
}
