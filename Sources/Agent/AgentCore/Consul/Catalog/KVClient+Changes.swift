import KVClient

extension KVClient {
    /// The pauses before the progress requests. Martlet ignores them while the watch catches up.
    private static let progressPauses: [Duration] = (0..<9).map { .milliseconds(1 << $0) }

    /// Whether a range has changed at one of these revisions; nil if the history does not tell
    /// within half a second. The cost is independent of the number of keys in the range.
    func hasChanged(_ range: KeyRange, at revisions: ClosedRange<Int64>) async -> Bool? {
        var options = WatchOptions(range)
        options.startRevision = revisions.lowerBound
        let watch: Watch = self.watch(options)
        let answer: Bool? = await withTaskGroup(of: Bool?.self) { group in
            group.addTask { await Self.hasEvent(watch, through: revisions.upperBound) }
            group.addTask {
                for pause in Self.progressPauses {
                    guard (try? await Task.sleep(for: pause)) != nil else { break }
                    await watch.requestProgress()
                }
                return nil
            }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
        await watch.cancel()
        return answer
    }

    private static func hasEvent(_ watch: Watch, through last: Int64) async -> Bool? {
        while let update = try? await watch.next() {
            switch update {
            case .established: await watch.requestProgress()
            case .events(let events, _): return events.contains { $0.kv.modRevision <= last }
            case .progress(let revision): if revision >= last { return false }
            case .compacted, .interrupted: return nil
            }
        }
        return nil
    }
}
