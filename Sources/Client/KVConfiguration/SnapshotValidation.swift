import Configuration
import KVClient
import Synchronization

/// Runs the program's validation on a snapshot that is not published yet.
final class SnapshotValidation: Sendable {
    private let candidate: StoredConfiguration
    private let firstFailure: Mutex<KVConfigurationError?> = Mutex(nil)

    private init(_ candidate: StoredConfiguration) {
        var copy: StoredConfiguration = candidate
        copy.isBeingValidated = true
        self.candidate = copy
    }

    /// Why the program must not get a snapshot; nil if it may.
    static func rejection(
        of candidate: StoredConfiguration, _ options: KVConfigurationProvider.Options
    ) async -> KVConfigurationError? {
        if let error = candidate.files.unrecoverableError { return error }
        guard let validate = options.validate else { return nil }
        let validation = SnapshotValidation(candidate)
        let reader = ConfigReader(provider: validation, accessReporter: validation)
        let call = LimitedCall<Void> {
            do {
                try await validate(reader.snapshot())
            } catch {
                if !Task.isCancelled { validation.fail("\(error)") }
            }
        }
        if await call.value(within: options.validationTimeout) == nil {
            validation.fail("it did not finish within \(options.validationTimeout)")
        }
        return validation.firstFailure.withLock { $0 }
    }

    private func fail(_ cause: String) {
        fail(
            KVConfigurationError(place: candidate.prefix, cause: "the validation failed: \(cause)"))
    }

    private func fail(_ error: KVConfigurationError) { firstFailure.withLock { $0 = $0 ?? error } }
}

/// A failed read rejects the snapshot, even if a default hides the failure from the validation.
extension SnapshotValidation: AccessReporter {
    func report(_ event: AccessEvent) {
        let read = SettingReads.Read(
            name: event.metadata.key.components, type: event.metadata.valueType)
        if let failure = candidate.failure(of: read) {
            fail(failure)
        } else if let error = event.conversionError {
            fail("\(error)")
        }
    }
}

/// swift-configuration makes the reader of a snapshot only from a provider.
extension SnapshotValidation: ConfigProvider {
    var providerName: String { candidate.providerName }

    func snapshot() -> any ConfigSnapshot { candidate }

    func value(forKey key: AbsoluteConfigKey, type: ConfigType) throws -> LookupResult {
        try candidate.value(forKey: key, type: type)
    }

    func fetchValue(forKey key: AbsoluteConfigKey, type: ConfigType) async throws -> LookupResult {
        try value(forKey: key, type: type)
    }

    nonisolated(nonsending) func watchValue<Return: ~Copyable>(
        forKey key: AbsoluteConfigKey, type: ConfigType,
        updatesHandler:
            nonisolated(nonsending) (
                ConfigUpdatesAsyncSequence<Result<LookupResult, any Error>, Never>
            ) async throws -> Return
    ) async throws -> Return {
        try await watchValueFromValue(forKey: key, type: type, updatesHandler: updatesHandler)
    }

    nonisolated(nonsending) func watchSnapshot<Return: ~Copyable>(
        updatesHandler:
            nonisolated(nonsending) (ConfigUpdatesAsyncSequence<any ConfigSnapshot, Never>)
            async throws -> Return
    ) async throws -> Return {
        try await watchSnapshotFromSnapshot(updatesHandler: updatesHandler)
    }
}
