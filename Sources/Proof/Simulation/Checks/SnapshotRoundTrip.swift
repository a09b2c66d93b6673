import KVCore

/// Checks that every replicated field survives a snapshot. Fields are found by reflection, so a new
/// field that the encoder omits is detected without a change here.
enum SnapshotRoundTrip {
    static func check(_ view: StoreView) throws(Violation) {
        // Snapshots of cluster version 1 contain neither the quota nor the size of the rejected
        // write.
        let isFirst: Bool = view.clusterVersion == ClusterVersionRecord.firstVersion
        if Exemption.roundTripOfFirstVersion.applies(if: isFirst) { return }
        Check.snapshotRoundTrip.decided()
        var encoder = SnapshotEncoder(view)
        var decoder = SnapshotDecoder()
        let copy: StoreView
        do throws(SnapshotError) {
            while let bytes = encoder.next(maxBytes: 1 << 20) { try decoder.feed(bytes) }
            var store = try decoder.finish()
            copy = store.takeView()
        } catch {
            throw Violation("SnapshotRoundTrip", "the snapshot cannot be read: \(error)")
        }
        try compare(view, copy)
    }

    static func compare(_ view: StoreView, _ copy: StoreView) throws(Violation) {
        let differing = Set(fields(of: view)).symmetricDifference(fields(of: copy))
            // This field is unused before this cluster version, and is reset on the upgrade.
            .filter {
                view.clusterVersion >= ClusterVersionRecord.versionWithChangeHistory
                    || !$0.hasPrefix(".extensionState.deletions")
            }
        if let field = differing.min() {
            throw Violation("SnapshotRoundTrip", "a snapshot changes \(field.prefix(200))")
        }
        guard (try? view.hashKV(revision: 0)) == (try? copy.hashKV(revision: 0)) else {
            throw Violation("SnapshotRoundTrip", "a snapshot changes keys or their history")
        }
    }

    /// The shape of a tree depends on the order of its changes, and `lifetime` is not replicated.
    private static let skipped = ["tree", "lifetime"]

    /// One "path = value" for each leaf.
    private static func fields(of value: Any, at path: String = "") -> [String] {
        let mirror = Mirror(reflecting: value)
        guard !mirror.children.isEmpty, !(value is [UInt8]), !(value is [Int64]) else {
            return ["\(path) = \(value)"]
        }
        if mirror.displayStyle == .dictionary || mirror.displayStyle == .set {
            return mirror.children.map { "\(path) has \(fields(of: $0.value).sorted())" }
        }
        return mirror.children.enumerated().flatMap { index, child -> [String] in
            let label = child.label ?? "\(index)"
            return skipped.contains(label) ? [] : fields(of: child.value, at: "\(path).\(label)")
        }
    }
}
