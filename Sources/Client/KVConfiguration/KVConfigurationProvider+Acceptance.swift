import KVClient
import KVRollouts
import Logging
import MartletTextDecoding

/// The one way from the store to the program, at the start and later.
extension KVConfigurationProvider {
    /// Returns why the program must not get these values of the store; nil if it may.
    func judge(_ candidate: StoredConfiguration, _ staged: StagedKeys) async throws(KVClientError)
        -> KVConfigurationError?
    {
        if let objection = await crashes?.objection(to: staged) {
            return KVConfigurationError(place: prefix, cause: objection)
        }
        if candidate.hasSecrets, let key = candidate.redactedKeys.min() {
            return .invalidDocument(
                key.text, "its last valid version is cached without secrets; correct the value")
        }
        if let rejection = rejection(ofEmpty: candidate) ?? brokenRead(in: candidate) {
            return rejection
        }
        if removesAllKeys(candidate),
            try await origin?.isReplaced(for: .prefix(prefix), client) == true
        {
            return KVConfigurationError(place: prefix, cause: StoreOrigin.rebuiltText)
        }
        let rejection = await SnapshotValidation.rejection(of: candidate, options)
        // A shutdown is no verdict on the values.
        if Task.isCancelled { throw KVClientError(.cancelled, cause: "the provider has stopped") }
        return rejection
    }

    func accept(_ candidate: StoredConfiguration) {
        if removesAllKeys(candidate) {
            options.logger.warning(
                "the last key was deleted, so the store supplies no settings",
                metadata: ["prefix": "\(prefix)"])
            origin = nil
        }
        publish(candidate)
        writeCache()
    }

    func rejection(ofEmpty candidate: StoredConfiguration) -> KVConfigurationError? {
        guard candidate.entries.isEmpty, !options.allowsEmptyPrefix else { return nil }
        return KVConfigurationError(
            place: prefix,
            cause: "no key has this prefix; check the name, import the configuration, or set "
                + "Options.allowsEmptyPrefix")
    }

    /// A read of the program that works now, and would fail with the candidate. A reader with a default
    /// would hide that failure.
    private func brokenRead(in candidate: StoredConfiguration) -> KVConfigurationError? {
        let accepted: StoredConfiguration = current
        let failures: [KVConfigurationError] = accepted.reads.all.compactMap { read in
            candidate.failure(of: read).flatMap { accepted.failure(of: read) == nil ? $0 : nil }
        }
        return failures.min { $0.description < $1.description }
    }

    private func removesAllKeys(_ candidate: StoredConfiguration) -> Bool {
        candidate.entries.isEmpty && !current.entries.isEmpty
    }
}
