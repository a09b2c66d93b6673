import DataDirectory
import Glibc

/// Remembers across crashes which entry was being applied.
///
/// An entry that stops a member would stop it again at every restart. The record is a page shared
/// with a file: a store to it costs no system call and survives the process, though not a loss of
/// power, which it needn't: it only has to tell a member that stops at the same entry twice.
///
/// `@unchecked Sendable`: written by the replica's event loop alone once the member runs, and read
/// by the main thread before that. Any thread may set `Slot.isOrderly`, which only the next run reads.
final class ApplyRecord: @unchecked Sendable {
    private enum Slot {
        /// The entry being applied; zero between entries.
        static let current = 0
        /// The entry at which the member stopped last.
        static let stopped = 1
        /// How often in a row it stopped there.
        static let count = 2
        /// Nonzero if the run ended for a reason other than its entry.
        static let isOrderly = 3
    }
    private static let byteCount = 32
    /// Stops at one entry after which the member no longer tries.
    static let patience: UInt64 = 2

    private let slots: UnsafeMutablePointer<UInt64>

    /// Opens the record of a data directory and notes how the last run ended.
    init(directory: String) throws(StartupError) {
        let path = directory + "/applying"
        let descriptor = uninterrupted { open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600) }
        let hasRoom = descriptor >= 0 && Self.takeRoom(descriptor)
        guard hasRoom || errno == ENOSPC || errno == EDQUOT else {
            throw StartupError(
                "\(path) can't be opened: \(String(cString: strerror(errno)))",
                remedy: "check that --data-dir is writable")
        }
        defer { if descriptor >= 0 { close(descriptor) } }
        // On a full disk the record is this process's alone: a member that serves reads is worth more
        // than a note of where it stopped.
        let flags = hasRoom ? MAP_SHARED : MAP_PRIVATE | MAP_ANONYMOUS
        guard
            let page = mmap(
                nil, Self.byteCount, PROT_READ | PROT_WRITE, flags, hasRoom ? descriptor : -1, 0),
            page != MAP_FAILED
        else {
            throw StartupError(
                "\(path) can't be mapped: \(String(cString: strerror(errno)))",
                remedy: "check the file system of --data-dir")
        }
        // The mapping has room for the four numbers and lives as long as the process.
        slots = page.bindMemory(to: UInt64.self, capacity: 4)
        noteLastRun()
    }

    /// Writes the record's bytes as they are, zeroes where there are none. A store to a page for which the
    /// disk has no room would end the process.
    private static func takeRoom(_ descriptor: Int32) -> Bool {
        var bytes = [UInt8](repeating: 0, count: byteCount)
        while true {
            let read = pread(descriptor, &bytes, byteCount, 0)
            let written = read < 0 ? read : pwrite(descriptor, &bytes, byteCount, 0)
            if written == byteCount { return true }
            if written >= 0 { errno = ENOSPC }
            if written >= 0 || errno != EINTR { return false }
        }
    }

    private func noteLastRun() {
        let (current, wasOrderly) = (slots[Slot.current], slots[Slot.isOrderly] != 0)
        (slots[Slot.current], slots[Slot.isOrderly]) = (0, 0)
        guard current != 0, !wasOrderly else { return }
        slots[Slot.count] = slots[Slot.stopped] == current ? slots[Slot.count] + 1 : 1
        slots[Slot.stopped] = current
    }

    /// The entry that stopped this member too often, if there is one.
    var hopelessEntry: UInt64? {
        slots[Slot.count] >= Self.patience ? slots[Slot.stopped] : nil
    }

    /// The process is about to end, on request or for a reason that no entry is to blame for. A large
    /// entry may be in progress until then, and SIGKILL may follow if it takes too long.
    func noteOrderlyStop() { slots[Slot.isOrderly] = 1 }

    /// The entry is about to be applied.
    func begin(_ index: UInt64) { slots[Slot.current] = index }

    /// It was applied.
    func end() { slots[Slot.current] = 0 }
}
