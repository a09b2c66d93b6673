import EtcdWire
import KVClient
import MartletJSONCoding
import MartletTextDecoding

/// A canary rollout of staged values for the keys under a prefix.
///
/// An operator stores this record and the staged values under reserved keys, so other readers keep
/// the stable values. Each subscriber watches those keys, decides by itself whether the target
/// includes it, and reports whether it could apply the values. By default, one failure report
/// returns all subscribers to the stable values, without any action by the operator. The rollout
/// ends when the operator promotes the values or aborts it.
public struct Rollout: Equatable, Sendable {
    /// The common prefix of the keys.
    public var prefix: [UInt8]
    /// The subscribers that receive the staged values.
    public var target: RolloutTarget
    /// The hash salt for percentage targets. It is constant during a rollout.
    public var salt: String
    /// Whether one subscriber's failure stops the rollout for all.
    public var stopsOnFailure = true
    /// Whether the staged values are still being written. No subscriber receives a draft.
    public var isDraft = false
    /// Why it was started. The promotion records this, unless it has a reason of its own.
    public var reason: String = ""

    /// Creates a rollout.
    public init(prefix: [UInt8], target: RolloutTarget, salt: String) {
        self.prefix = prefix
        self.target = target
        self.salt = salt
    }

    /// A placeholder for a rollout whose record cannot be parsed. It targets no subscriber.
    public static func unreadable(_ prefix: [UInt8]) -> Rollout {
        var rollout = Rollout(prefix: prefix, target: .share(0), salt: "")
        rollout.isDraft = true
        return rollout
    }

    // MARK: - Keys

    private static let records = ReservedKeys.rolloutRecords
    private static let values = ReservedKeys.newValues
    private static let refusals = ReservedKeys.refusals

    /// The meaning of a key under the reserved rollout prefix.
    public enum Place: Equatable, Sendable {
        /// The record of the rollout for this prefix.
        case record([UInt8])
        /// The staged value of this key.
        case value([UInt8])
        /// A subscriber's failure report for the rollout of a prefix.
        case refusal(prefix: [UInt8], instance: String)

        /// Parses a key; nil if it belongs to no rollout.
        public init?(_ key: some Collection<UInt8>) {
            if key.starts(with: records) {
                self = .record(Array(key.dropFirst(records.count)))
            } else if key.starts(with: values) {
                self = .value(Array(key.dropFirst(values.count)))
            } else if key.starts(with: refusals) {
                let rest = Array(key.dropFirst(refusals.count))
                // A subscriber's name cannot contain a slash.
                guard let slash = rest.lastIndex(of: UInt8(ascii: "/")) else { return nil }
                self = .refusal(
                    prefix: Array(rest[..<slash]),
                    instance: String(untrusted: rest[(slash + 1)...]))
            } else {
                return nil
            }
        }
    }

    /// The key of a rollout's record. For an empty prefix, the common prefix of all records.
    public static func recordKey(_ prefix: [UInt8]) -> [UInt8] { records + prefix }

    /// The key that stores a key's staged value.
    public static func valueKey(_ key: [UInt8]) -> [UInt8] { values + key }

    /// The keys that store the staged values of a range.
    package static func valueRange(_ range: KeyRange) -> KeyRange {
        switch range {
        case .key(let key): .key(values + key)
        case .prefix(let prefix): .prefix(values + prefix)
        // As in a request, an end of `\0` means no end.
        case .from(let start), .range(let start, [0]):
            .range(values + start, KeyRange.prefixEnd(values))
        case .range(let start, let end): .range(values + start, values + end)
        }
    }

    /// The key of a subscriber's failure report. Without a subscriber, the common prefix of the
    /// rollout's reports.
    public static func failureKey(_ prefix: [UInt8], subscriber: String = "") -> [UInt8] {
        refusals + prefix + Array("/\(subscriber)".utf8)
    }

    // MARK: - Encoding

    /// The JSON value of the record.
    public var stored: [UInt8] {
        var members: [(String, JSON)] = [
            ("to", .string(target.description)), ("salt", .string(salt)),
        ]
        if !stopsOnFailure { members.append(("goesOn", .bool(true))) }
        if isDraft { members.append(("isDraft", .bool(true))) }
        if !reason.isEmpty { members.append(("reason", .string(reason))) }
        return Array(JSON.object(members).text.utf8)
    }

    /// Parses a record; nil if the value is invalid.
    public init?(prefix: [UInt8], stored value: [UInt8]) {
        var target = ""
        var salt = ""
        var goesOn = false
        var isDraft = false
        var reason = ""
        var reader = JSONReader(value, maxDepth: 8)
        do throws(JSONReader.ParseError) {
            try reader.readObject { (reader, name) throws(JSONReader.ParseError) in
                switch String(untrusted: name) {
                case "to": target = String(untrusted: try reader.readString())
                case "salt": salt = String(untrusted: try reader.readString())
                case "reason" where try reader.kind() == .string:
                    reason = String(untrusted: try reader.readString())
                case "goesOn": goesOn = try reader.readBool()
                case "isDraft": isDraft = try reader.readBool()
                default: try reader.skipValue()
                }
            }
        } catch {
            return nil
        }
        guard let target = try? RolloutTarget(target) else { return nil }
        self.init(prefix: prefix, target: target, salt: salt)
        stopsOnFailure = !goesOn
        self.isDraft = isDraft
        self.reason = reason
    }
}

/// The version of a rollout whose values were delivered to a subscriber.
package struct DeliveredRollout: Hashable, Sendable {
    var prefix: [UInt8]
    /// The mod revision of the rollout's record.
    var revision: Int64
}

/// A subscriber's report that it cannot apply a rollout.
public struct RolloutFailure: Equatable, Sendable {
    /// The mod revision of the rollout's record. The report does not affect a rollout that was
    /// changed since.
    public var rollout: Int64
    /// The subscriber's explanation.
    public var reason: String

    var stored: [UInt8] {
        Array(
            JSON.object([("rollout", .integer(rollout)), ("reason", .string(reason))]).text.utf8)
    }

    /// Parses a report; nil if the value is invalid.
    public init?(stored value: [UInt8]) {
        var rollout = Int64(0)
        var reason = ""
        var reader = JSONReader(value, maxDepth: 8)
        do throws(JSONReader.ParseError) {
            try reader.readObject { (reader, name) throws(JSONReader.ParseError) in
                switch String(untrusted: name) {
                case "rollout":
                    rollout = Int64(String(decoding: try reader.readNumber(), as: UTF8.self)) ?? 0
                case "reason": reason = String(untrusted: try reader.readString())
                default: try reader.skipValue()
                }
            }
        } catch {
            return nil
        }
        self.init(rollout: rollout, reason: reason)
    }

    init(rollout: Int64, reason: String) {
        self.rollout = rollout
        self.reason = reason
    }
}
