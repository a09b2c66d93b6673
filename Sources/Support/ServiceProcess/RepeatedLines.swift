import Dispatch
import Synchronization

/// Rate-limits identical log messages. In each window the first few are written, and the number of
/// suppressed ones is reported when the window ends.
package final class RepeatedLines: Sendable {
    /// The number of identical messages that are written per window.
    package static let shownCount = 10
    /// The duration of a window.
    package static let windowSeconds = 10
    /// The number of distinct messages that are tracked per window. Any others share one counter.
    package static let maxTexts = 1_000
    private static let otherTexts = "various other messages"

    private struct Window {
        var counts: [String: Int] = [:]
        var isOpen = false
    }

    private let window = Mutex(Window())
    private let reportSuppressed: @Sendable (_ text: String, _ hiddenCount: Int) -> Void

    /// The callback runs at the end of a window, once for each message that had suppressed lines.
    package init(reportSuppressed: @escaping @Sendable (_ text: String, _ hiddenCount: Int) -> Void)
    {
        self.reportSuppressed = reportSuppressed
    }

    /// Whether a line with this message should be written.
    package func admits(_ text: String) -> Bool {
        let (isShown, isFirst) = window.withLock { window in
            let isTracked = window.counts[text] != nil || window.counts.count < Self.maxTexts
            let kind = isTracked ? text : Self.otherTexts
            let count = window.counts[kind, default: 0] + 1
            window.counts[kind] = count
            defer { window.isOpen = true }
            return (count <= Self.shownCount, !window.isOpen)
        }
        if isFirst {
            DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(Self.windowSeconds)) {
                self.endWindow()
            }
        }
        return isShown
    }

    /// Reports the suppressed lines and starts a new window.
    package func endWindow() {
        let counts = window.withLock { window in
            let counts = window.counts
            window = Window()
            return counts
        }
        for (text, count) in counts.sorted(by: { $0.key < $1.key }) where count > Self.shownCount {
            reportSuppressed(text, count - Self.shownCount)
        }
    }
}
