import Glibc
import MartletDataDirectory
import MartletRelease

/// Records which entry is being applied, so that a crash loop can be detected.
///
/// An entry that crashes a member would crash it again at every restart. The record is a
/// memory-mapped file, so a store costs no system call and survives a process crash. It does not
/// survive a power loss, and need not: it only has to detect two crashes at the same entry.
///
/// The count belongs to one release, because another may be able to apply the entry. Releases up to
/// 0.7.0 use the first four slots without naming themselves, so those are left to them.
///
/// `@unchecked Sendable`: the main thread reads it during startup, and afterwards only the
/// replica's event loop writes it. Any thread may set `Slot.isOrderly`, which only the next run
/// reads.
final class ApplyRecord: @unchecked Sendable {
    private enum Slot {
        /// The entry being applied; zero between entries.
        static let current = 4
        /// The entry at which the member last crashed.
        static let stopped = 5
        /// The number of consecutive crashes at that entry.
        static let count = 6
        /// Nonzero if the run ended for a reason other than the current entry.
        static let isOrderly = 7
        /// A hash of the release that has written the four slots above.
        static let release: Int = 8
    }
    private static let byteCount = 72
    private static let release: UInt64 = (Release.version + (Release.commit ?? "")).utf8
        .reduce(0) { $0 &* 257 &+ UInt64($1) }
    /// The number of crashes at one entry after which the member stops trying.
    static let maxCrashes: UInt64 = 2

    private let slots: UnsafeMutablePointer<UInt64>

    /// Opens the record of a data directory, and updates it with how the last run ended.
    init(directory: String) throws(StartupError) {
        let path = directory + "/applying"
        let descriptor = uninterrupted { open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600) }
        let isAllocated = descriptor >= 0 && Self.allocateSpace(descriptor)
        guard isAllocated || errno == ENOSPC || errno == EDQUOT else {
            throw StartupError(
                "cannot open \(path): \(String(cString: strerror(errno)))",
                remedy: "check that --data-dir is writable")
        }
        defer { if descriptor >= 0 { close(descriptor) } }
        // On a full disk, keep the record only in memory. Serving reads matters more than detecting
        // a crash loop.
        let flags = isAllocated ? MAP_SHARED : MAP_PRIVATE | MAP_ANONYMOUS
        guard
            let page = mmap(
                nil, Self.byteCount, PROT_READ | PROT_WRITE, flags, isAllocated ? descriptor : -1, 0
            ),
            page != MAP_FAILED
        else {
            throw StartupError(
                "cannot map \(path): \(String(cString: strerror(errno)))",
                remedy: "check the file system of --data-dir")
        }
        // The mapping holds the slots and lives as long as the process.
        slots = page.bindMemory(to: UInt64.self, capacity: Slot.release + 1)
        recordLastRun()
    }

    /// Allocates the record's disk space by rewriting its bytes, padded with zeros. A store to a
    /// mapped page without disk space would kill the process.
    private static func allocateSpace(_ descriptor: Int32) -> Bool {
        var bytes = [UInt8](repeating: 0, count: byteCount)
        while true {
            let read = pread(descriptor, &bytes, byteCount, 0)
            let written = read < 0 ? read : pwrite(descriptor, &bytes, byteCount, 0)
            if written == byteCount { return true }
            if written >= 0 { errno = ENOSPC }
            if written >= 0 || errno != EINTR { return false }
        }
    }

    private func recordLastRun() {
        if slots[Slot.release] != Self.release {
            for slot in Slot.current..<Slot.release { slots[slot] = 0 }
            slots[Slot.release] = Self.release
        }
        let current = slots[Slot.current]
        let wasOrderly = slots[Slot.isOrderly] != 0
        slots[Slot.current] = 0
        slots[Slot.isOrderly] = 0
        guard current != 0, !wasOrderly else { return }
        slots[Slot.count] = slots[Slot.stopped] == current ? slots[Slot.count] + 1 : 1
        slots[Slot.stopped] = current
    }

    /// The entry that has crashed this member too often, if any.
    var crashLoopEntry: UInt64? {
        slots[Slot.count] >= Self.maxCrashes ? slots[Slot.stopped] : nil
    }

    /// Records that the process is about to exit for a reason other than an entry. A large entry
    /// may still be in progress, and SIGKILL may follow if it takes too long.
    func recordOrderlyStop() { slots[Slot.isOrderly] = 1 }

    /// Records that the entry is about to be applied.
    func begin(_ index: UInt64) { slots[Slot.current] = index }

    /// Records that the current entry has been applied.
    func end() { slots[Slot.current] = 0 }
}
