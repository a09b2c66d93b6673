// The names of earlier releases. They forward to the current names, and must keep compiling.

import KVClient

/// The former name of `Subscriber`.
@available(*, deprecated, renamed: "Subscriber")
public typealias InstanceIdentity = Subscriber

/// The former name of `SubscriberRange`.
@available(*, deprecated, renamed: "SubscriberRange")
public typealias InstanceRange = SubscriberRange

/// The former name of `SubscriberStatus`.
@available(*, deprecated, renamed: "SubscriberStatus")
public typealias InstanceReport = SubscriberStatus

/// The former name of `SubscriberStatusReporter`.
@available(*, deprecated, renamed: "SubscriberStatusReporter")
public typealias InstanceReports = SubscriberStatusReporter

/// The former name of `RolloutFailure`.
@available(*, deprecated, renamed: "RolloutFailure")
public typealias Refusal = RolloutFailure

extension Rollout {
    /// The former name of `stopsOnFailure`.
    @available(*, deprecated, renamed: "stopsOnFailure")
    public var stopsOnRefusal: Bool {
        get { stopsOnFailure }
        set { stopsOnFailure = newValue }
    }

    /// The former name of `failureKey(_:subscriber:)`.
    @available(*, deprecated, renamed: "failureKey(_:subscriber:)")
    public static func refusalKey(_ prefix: [UInt8], instance: String = "") -> [UInt8] {
        failureKey(prefix, subscriber: instance)
    }
}

extension SubscriberStatus {
    /// The former name of `subscriber`.
    @available(*, deprecated, renamed: "subscriber")
    public var instance: Subscriber {
        get { subscriber }
        set { subscriber = newValue }
    }

    /// The former name of `failureReason`.
    @available(*, deprecated, renamed: "failureReason")
    public var refusal: String {
        get { failureReason }
        set { failureReason = newValue }
    }
}

extension SubscriberStatusReporter {
    /// The former name of `reportApplied(revision:)`.
    @available(*, deprecated, renamed: "reportApplied(revision:)")
    public func runs(_ revision: Int64) async throws(KVClientError) {
        try await reportApplied(revision: revision)
    }

    /// The former name of `reportFailure(_:at:)`.
    @available(*, deprecated, renamed: "reportFailure(_:at:)")
    public func refuses(_ reason: String, at revision: Int64 = .max) async throws(KVClientError) {
        try await reportFailure(reason, at: revision)
    }
}
