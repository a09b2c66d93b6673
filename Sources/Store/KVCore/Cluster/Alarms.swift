import EtcdWire

/// A condition that needs an operator's attention, as etcd's Alarm RPC lists it.
public struct Alarm: Equatable, Sendable {
    /// The alarm types. The raw values are used in etcd's messages and in snapshots.
    public enum Kind: UInt8, Sendable, CaseIterable {
        /// Writes that need space are rejected.
        case noSpace = 1
        /// The member's state differs from the other members', and it rejects requests.
        case corrupt = 2
    }

    /// The affected member, or 0 for all members.
    public var member: UInt64
    /// The type of the alarm.
    public var kind: Kind

    /// Creates an alarm for one member, or for all with ID 0.
    public init(member: UInt64, kind: Kind) {
        self.member = member
        self.kind = kind
    }
}

/// The body of an `alarm` entry: `etcdserverpb.AlarmRequest`.
public struct AlarmRequest: Equatable, Sendable {
    /// The requested action, with etcd's enum values.
    public enum Action: UInt64, Sendable {
        /// Lists the active alarms.
        case get = 0
        /// Raises an alarm.
        case activate = 1
        /// Clears alarms.
        case deactivate = 2
        /// Replaces the state of a member that has a corruption alarm with the leader's. This is a
        /// Martlet extension.
        case resync = 3
    }

    /// The requested action.
    public var action: Action
    /// The affected member, or 0 for all members.
    public var member: UInt64
    /// The alarm type, or nil for all types.
    public var kind: Alarm.Kind?

    /// Creates a request.
    public init(action: Action, member: UInt64, kind: Alarm.Kind?) {
        self.action = action
        self.member = member
        self.kind = kind
    }

    /// Decodes etcd's request, and rejects unknown actions and alarm types.
    public init(decoding body: ArraySlice<UInt8>) throws(EtcdError) {
        var numbers: [UInt64] = [0, 0, 0]
        do throws(WireError) {
            var reader = WireReader(body)
            while let tag = try reader.nextTag() {
                switch tag.fieldNumber {
                case 1...3: numbers[Int(tag.fieldNumber) - 1] = try reader.readUInt64(tag)
                default: try reader.skip(tag)
                }
            }
        } catch {
            throw .malformed(error)
        }
        let kind = UInt8(exactly: numbers[2]).flatMap(Alarm.Kind.init)
        guard let action = Action(rawValue: numbers[0]), kind != nil || numbers[2] == 0,
            action != .activate || kind != nil
        else {
            throw EtcdError(
                code: .invalidArgument, message: "martlet: unknown alarm type or action")
        }
        self.init(action: action, member: numbers[1], kind: kind)
    }

    /// Returns the encoded request.
    public func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        WireWriter.appendUInt64(1, action.rawValue, to: &bytes)
        WireWriter.appendUInt64(2, member, to: &bytes)
        WireWriter.appendUInt64(3, UInt64(kind?.rawValue ?? 0), to: &bytes)
        return bytes
    }
}

extension Store {
    /// The active alarms, in ascending order of member ID.
    ///
    /// The NOSPACE alarm is raised automatically when the quota rejects a write, and is cleared
    /// automatically once that write would fit.
    public var alarms: [Alarm] {
        isFull && !raisedAlarms.contains(Store.fullAlarm)
            ? [Store.fullAlarm] + raisedAlarms : raisedAlarms
    }

    private static let fullAlarm = Alarm(member: 0, kind: .noSpace)

    /// Whether the last write that the quota rejected would be rejected again.
    public var isFull: Bool {
        rejectedBytes > 0 && logicalBytes + rejectedBytes > versionRecord.quotaBytes
    }

    /// The size of the last write that the quota rejected, if it would be rejected again.
    package var waitingBytes: UInt64 { isFull ? rejectedBytes : 0 }

    /// Whether the last write that the quota rejected would fit after a compaction.
    package var compactionMakesRoom: Bool {
        !isClosedForWrites
            && logicalBytes - historyBytes + rejectedBytes <= versionRecord.quotaBytes
    }

    mutating func sortAlarms() {
        raisedAlarms.sort { ($0.member, $0.kind.rawValue) < ($1.member, $1.kind.rawValue) }
    }

    /// Raises or clears alarms, and returns the alarms that changed.
    mutating func apply(_ request: AlarmRequest) -> [Alarm] {
        switch request.action {
        case .get, .resync: return alarms
        case .activate:
            guard let kind = request.kind else { return [] }
            let alarm = Alarm(member: request.member, kind: kind)
            guard !raisedAlarms.contains(alarm) else { return [] }
            raisedAlarms.append(alarm)
            sortAlarms()
            return [alarm]
        case .deactivate:
            let ended = alarms.filter {
                (request.member == 0 || request.member == $0.member)
                    && (request.kind == nil || request.kind == $0.kind)
            }
            raisedAlarms.removeAll { ended.contains($0) }
            if ended.contains(Store.fullAlarm) { rejectedBytes = 0 }
            // Discard the state hash that the member reported before its repair.
            for alarm in ended where alarm.kind == .corrupt {
                membership.reports.check.votes.removeAll {
                    alarm.member == 0 || $0.member == alarm.member
                }
            }
            return ended
        }
    }

    /// Whether a client has raised the NOSPACE alarm. Writes that need space are rejected until it
    /// is cleared.
    var isClosedForWrites: Bool { raisedAlarms.contains { $0.kind == .noSpace } }
}

/// `etcdserverpb.AlarmResponse`.
public enum AlarmResponse {
    /// Appends the encoded message.
    public static func append(_ header: ResponseHeader, _ alarms: [Alarm], to out: inout [UInt8]) {
        header.appendField(to: &out)
        for alarm in alarms {
            var member: [UInt8] = []
            WireWriter.appendUInt64(1, alarm.member, to: &member)
            WireWriter.appendUInt64(2, UInt64(alarm.kind.rawValue), to: &member)
            WireWriter.appendPresentBytes(2, member[...], to: &out)
        }
    }
}

extension EtcdError {
    /// A resync was requested for a member without a corruption alarm.
    static let noCorruptionAlarm = EtcdError(
        code: .failedPrecondition,
        message: "martlet: this member has no CORRUPT alarm, so there is nothing to repair"
    )
}
