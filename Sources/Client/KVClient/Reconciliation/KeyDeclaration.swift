/// The state in which a `KeyReconciler` keeps one key.
package struct KeyDeclaration: Sendable {
    /// Decides whether to write a key that is absent, or that has these values of other clients.
    package typealias Claim =
        @Sendable (_ rivals: [Etcd.KeyValue]) async throws(KVClientError) -> Bool

    /// Nil if the key must be absent.
    let value: [UInt8]?
    let isLeased: Bool
    let replacedKey: [UInt8]?
    let isAuxiliary: Bool
    let sparesPermanentKey: Bool
    let claim: Claim?

    /// - Parameters:
    ///   - value: nil if the key must be absent.
    ///   - isLeased: false for a key that outlives the process and its declaration.
    ///   - replacedKey: is deleted in the same transaction, or alone if the write is rejected.
    ///   - isAuxiliary: true for a key that describes the others. It is written before them, and
    ///     on a lease it is deleted rather than left outdated. Many users may never write it, so a
    ///     denial is retried rarely until the store has accepted it once.
    ///   - sparesPermanentKey: true if not even the first write may replace another client's key
    ///     that has no lease.
    ///   - claim: by default, only the first write replaces another client's value. Of two running
    ///     copies, the newer one therefore owns the key until it exits.
    package init(
        _ value: [UInt8]?, isLeased: Bool = true, replacing replacedKey: [UInt8]? = nil,
        isAuxiliary: Bool = false, sparesPermanentKey: Bool = false, claim: Claim? = nil
    ) {
        self.value = value
        self.isLeased = isLeased
        self.replacedKey = replacedKey
        self.isAuxiliary = isAuxiliary
        self.sparesPermanentKey = sparesPermanentKey
        self.claim = claim
    }
}
