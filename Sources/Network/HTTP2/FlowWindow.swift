/// The flow-control window for sending (RFC 9113 section 6.9). It can be negative after the peer
/// shrinks its initial window.
struct SendWindow: Equatable {
    private(set) var available: Int

    init(_ available: Int) {
        self.available = available
    }

    mutating func spend(_ bytes: Int) {
        precondition(bytes <= available, "sent beyond the peer's window")
        available -= bytes
    }

    /// Applies the peer's increase or decrease. Returns false if the window would overflow.
    mutating func adjust(by delta: Int) -> Bool {
        guard available + delta <= HTTP2Constant.maximumWindowBytes else { return false }
        available += delta
        return true
    }
}

/// The flow-control window for receiving. It is replenished in batches, with one WINDOW_UPDATE per
/// half window instead of one per frame.
struct ReceiveWindow: Equatable {
    private let size: Int
    private var available: Int

    init(_ size: Int) {
        self.size = size
        self.available = size
    }

    /// Counts received bytes. Returns false if the peer has exceeded the window.
    mutating func receive(_ bytes: Int) -> Bool {
        guard bytes <= available else { return false }
        available -= bytes
        return true
    }

    /// Returns the increment to grant now, if any. `held` bytes are not granted again until the
    /// owner consumes them.
    mutating func replenish(held: Int = 0) -> Int? {
        let increment = size - available - held
        guard increment * 2 >= size else { return nil }
        available += increment
        return increment
    }
}
