import KVClient
import KVRollouts

/// Keeps a watch from emptying its files because the members have started empty before a restore.
///
/// A deletion in the same cluster still takes effect, because the files may mirror a list. The origin
/// is read again after each interruption, or a deletion after a restore would be held back too.
struct RebuildGuard: Sendable {
    private let client: KVClient
    private let range: KeyRange
    /// Where the values in the files come from; nil if there are none, or that is unknown.
    private var origin: StoreOrigin?
    private var mayHaveNewOrigin: Bool = true

    init(_ client: KVClient, _ range: KeyRange) {
        self.client = client
        self.range = range
    }

    /// After an error, the next update tries again.
    mutating func updateOrigin(for update: RangeUpdate) async {
        switch update {
        case .interrupted:
            mayHaveNewOrigin = true
            return
        case .state: mayHaveNewOrigin = true
        case .changes, .resumed: break
        }
        guard mayHaveNewOrigin || origin == nil,
            let current = try? await StoreOrigin.read(of: range, client)
        else { return }
        origin = current
        mayHaveNewOrigin = false
    }

    /// Whether the files may become empty, now that the range is.
    mutating func admitsEmptyRange() async -> Bool {
        var backoff = Backoff.afterRejection
        while let known = origin {
            do throws(KVClientError) {
                guard try await !known.isReplaced(for: range, client) else {
                    Output.printError("\(StoreOrigin.rebuiltText); keeping the previous values")
                    return false
                }
                origin = nil
            } catch {
                guard !Task.isCancelled, error.kind != .cancelled else { return false }
                // No later update may come to decide on an empty range.
                Output.printError("\(error); retrying")
                try? await Task.sleep(for: backoff.next())
            }
        }
        return true
    }
}
