// The names of earlier releases. They forward to the current names, and must keep compiling.

import EtcdMessages

/// The former name of `LockHandle`.
@available(*, deprecated, renamed: "LockHandle")
public typealias Hold = LockHandle

/// The former name of `LockLostError`.
@available(*, deprecated, renamed: "LockLostError")
public typealias HoldLost = LockLostError

/// The former name of `ChangeHistory`.
@available(*, deprecated, renamed: "ChangeHistory")
public typealias KeptChanges = ChangeHistory

/// The former name of `RangeUpdate`.
@available(*, deprecated, renamed: "RangeUpdate")
public typealias RangeNotice = RangeUpdate

/// The former name of `WatchUpdate`.
@available(*, deprecated, renamed: "WatchUpdate")
public typealias WatchNotice = WatchUpdate

extension Etcd {
    /// The former name of `ChangeRecord`.
    @available(*, deprecated, renamed: "ChangeRecord")
    public typealias KeptChange = ChangeRecord

    /// The former name of `ValidationFailure`.
    @available(*, deprecated, renamed: "ValidationFailure")
    public typealias ValueFault = ValidationFailure
}

extension LockHandle {
    /// The former name of `fencingToken`.
    @available(*, deprecated, renamed: "fencingToken")
    public var revision: Int64 { fencingToken }
}

extension ChangeHistory {
    /// The former name of `oldestRevision`.
    @available(*, deprecated, renamed: "oldestRevision")
    public var beginning: Int64 {
        get { oldestRevision }
        set { oldestRevision = newValue }
    }
}

extension KVClientError {
    /// The former name of `isRetryable`.
    @available(*, deprecated, renamed: "isRetryable")
    public var mayPass: Bool { isRetryable }
}

extension KVClientTLS {
    /// The former name of `caFile`.
    @available(*, deprecated, renamed: "caFile")
    public var authorityFile: String? {
        get { caFile }
        set { caFile = newValue }
    }

    /// The former name of `init(caFile:certificateFile:keyFile:skipsVerification:)`.
    @available(*, deprecated, renamed: "init(caFile:certificateFile:keyFile:skipsVerification:)")
    public init(
        authorityFile: String?, certificateFile: String? = nil, keyFile: String? = nil,
        skipsVerification: Bool = false
    ) {
        self.init(
            caFile: authorityFile, certificateFile: certificateFile, keyFile: keyFile,
            skipsVerification: skipsVerification)
    }
}

extension KVClient {
    /// The former name of `changeHistory(of:)`.
    @available(*, deprecated, renamed: "changeHistory(of:)")
    public func keptChanges(_ range: KeyRange) async throws(KVClientError) -> ChangeHistory {
        try await changeHistory(of: range)
    }

    /// The former name of `confirmedCommit(_:lease:)`.
    @available(*, deprecated, renamed: "confirmedCommit(_:lease:)")
    public func provisionalTxn(
        _ request: Etcd.TxnRequest, untilEndOf lease: Int64
    ) async throws(KVClientError) -> Etcd.TxnResponse {
        try await confirmedCommit(request, lease: lease)
    }

    /// The former name of `validate(_:)`.
    @available(*, deprecated, renamed: "validate(_:)")
    public func refusals(
        of values: [(key: [UInt8], value: [UInt8])]
    ) async throws(KVClientError) -> [Etcd.ValidationFailure] {
        try await validate(values)
    }
}
