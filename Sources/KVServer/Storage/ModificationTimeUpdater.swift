import Glibc
import MartletSocketTransport
import NIOCore

/// Updates a file's modification time before a write, so that the write does not block on it.
///
/// The first write in each tick of the coarse clock updates the time implicitly, and some file
/// systems then wait for their journal even for a non-blocking write. A thread therefore updates
/// the time, ahead of the write if possible.
///
/// `@unchecked Sendable`: used on its loop only. The thread retains it only to hop back to the
/// loop.
final class ModificationTimeUpdater: @unchecked Sendable {
    private let loop: SocketLoop
    private let thread: DiskThread
    /// The tick in which the modification time was last updated.
    private var updatedTick: Int64?
    private var isUpdating = false

    init(loop: SocketLoop, thread: DiskThread) {
        self.loop = loop
        self.thread = thread
    }

    /// Whether the modification time is current, so that a write need not update it.
    var isCurrent: Bool { updatedTick == Self.tick() }

    /// Records that a write has updated the modification time in this tick.
    func recordWrite(at tick: Int64) { updatedTick = tick }

    /// Updates an open file's modification time on the thread, unless an update is in progress.
    func update(_ descriptor: Int32, then done: @escaping () -> Void) {
        guard !isUpdating else { return }
        isUpdating = true
        let done = NIOLoopBound(done, eventLoop: loop)
        thread.submit { [self] _ in
            let before = Self.tick()
            let times = [
                timespec(tv_sec: 0, tv_nsec: Self.utimeOmit),
                timespec(tv_sec: 0, tv_nsec: Self.utimeNow),
            ]
            let isSet = futimens(descriptor, times) == 0
            let isNoted = isSet && before == Self.tick()
            loop.execute { [self] in
                isUpdating = false
                if isNoted { updatedTick = before }
                done.value()
            }
        }
    }

    // `UTIME_OMIT` and `UTIME_NOW`, which Swift does not import.
    private static let utimeOmit = (1 << 30) - 2
    private static let utimeNow = (1 << 30) - 1

    /// Returns the coarse clock that the kernel uses for file times, in nanoseconds. It advances
    /// only every few milliseconds.
    static func tick() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME_COARSE, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}
