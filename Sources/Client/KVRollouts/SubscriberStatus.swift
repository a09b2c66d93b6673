import EtcdWire
import KVClient
import MartletByteCoding
import MartletJSONCoding
import MartletTextDecoding

/// A subscriber's status: the revision that it has applied, or why it failed to apply the latest
/// one.
public struct SubscriberStatus: Equatable, Sendable {
    /// The subscriber that reports.
    public var subscriber: Subscriber
    /// The prefix or key that it reads.
    public var range: String
    /// The applied revision; 0 if there is none yet.
    public var revision: Int64 = 0
    /// Whether it has received staged values.
    public var isInRollout = false
    /// Why it failed to apply the latest configuration; empty after a success.
    public var failureReason = ""
    /// The revision that `failureReason` or `obstacle` is about; otherwise 0.
    package var triedRevision: Int64 = 0
    /// What keeps it from applying the latest values, although it has not rejected them.
    package var obstacle: String = ""
    /// Distinguishes readers of one range under one name, such as an agent's templates and its
    /// Consul clients. Usually empty.
    package var reader: String = ""
    /// Distinguishes the processes that share a name, so that one's success cannot hide another's
    /// failure: the host, a colon and a random number. It is empty for an agent.
    var process: String = ""
    /// Whether `range` is known to be one key.
    package var isKey: Bool = false
    /// The record revisions of the rollouts that it has applied.
    package var appliedRollouts: [Int64] = []
    /// The record revisions of the rollouts that alter nothing for its program, whether or not they
    /// select it.
    package var unaffectedBy: [Int64]?
    /// Those of the rollouts that select it, and change a setting that its program has yet to read
    /// again. These do not count as applied.
    package var unreadRollouts: [Int64] = []
    /// The staged keys without an effect so far, in the other rollouts that select it.
    var unusedKeys: [[UInt8]] = []
    /// Whether it has staged values, and does not serve with them at present.
    package var isUnready: Bool = false
    /// Whether it stands for a Consul client that has not asked for changes lately.
    package var isIdle: Bool = false
    /// Whether its failures also show as a stopped change of `kvctl run --app`.
    package var isInApplication: Bool = false
    /// Whether it has received newer values, and has yet to report on them.
    package var isApplying: Bool = false
    /// Whether some of those are staged.
    package var isTrying: Bool = false
    /// The program's prefixes that take precedence over `range`, the strongest last.
    package var laterPrefixes: [String] = []
    /// Nil if a failure or an obstacle holds back the whole range.
    package var blocked: BlockedKeys?

    /// Takes the place of the random number in a trace, so that a restart on the same host replaces it.
    private static let traceProcess: String = "trace"

    /// What the store keeps of the reader after its status has expired.
    var trace: SubscriberStatus {
        var trace = SubscriberStatus(subscriber: subscriber, range: range)
        trace.revision = revision
        trace.reader = reader
        trace.process = (host.map { $0 + ":" } ?? "") + Self.traceProcess
        trace.isKey = isKey
        trace.isInApplication = isInApplication
        trace.laterPrefixes = laterPrefixes
        return trace
    }

    package var traceKey: [UInt8] { trace.key }

    /// Nil for an agent.
    package var host: String? { process.lastIndex(of: ":").map { String(process[..<$0]) } }

    /// Whether it has neither applied nor rejected any values yet.
    package var isStarting: Bool { revision == 0 && !isInRollout && failureReason.isEmpty }

    /// The range, followed by the reader if there is one. It is the same in every process.
    package var label: String { range + StatusKey.suffix(reader: reader) }

    /// The reader and the process are stored as one, in the key and in the value.
    private var storedReader: String { process.isEmpty ? reader : "\(reader)#\(process)" }

    /// Whether the subscriber reads a key.
    package func reads(_ key: some Collection<UInt8>) -> Bool {
        isKey ? key.elementsEqual(range.utf8) : key.starts(with: range.utf8)
    }

    /// Whether a rollout's value for a key makes a difference to the program, as far as is known.
    package func uses(_ key: some Collection<UInt8>, of rollout: Int64) -> Bool {
        let hasEffect: Bool =
            unaffectedBy?.contains(rollout) != true && !unreadRollouts.contains(rollout)
        return hasEffect && reads(key) && !unusedKeys.contains(Array(key))
    }

    /// Whether the subscriber runs with a rollout's staged values.
    ///
    /// - Parameter rollout: the mod revision of the rollout's record.
    package func hasApplied(rollout: Int64) -> Bool {
        isInRollout && failureReason.isEmpty && appliedRollouts.contains(rollout)
            && !unreadRollouts.contains(rollout)
    }

    /// The key that stores the status.
    var key: [UInt8] {
        StatusKey.bytes(
            name: subscriber.name, label: range + StatusKey.suffix(reader: storedReader))
    }

    var stored: [UInt8] {
        var members: [(String, JSON)] = [("revision", .integer(revision))]
        if isInRollout {
            members.append(("inRollout", .bool(true)))
            members.append(("rollouts", .array(appliedRollouts.map(JSON.integer))))
        }
        if let unaffectedBy {
            members.append(("unaffectedBy", .array(unaffectedBy.map(JSON.integer))))
        }
        if !unreadRollouts.isEmpty {
            members.append(("unread", .array(unreadRollouts.map(JSON.integer))))
        }
        if !unusedKeys.isEmpty { members.append(("unused", Self.json(unusedKeys))) }
        if isUnready { members.append(("unready", .bool(true))) }
        if isIdle { members.append(("idle", .bool(true))) }
        if isInApplication { members.append(("inApp", .bool(true))) }
        if isApplying { members.append(("applying", .bool(true))) }
        if isTrying { members.append(("trying", .bool(true))) }
        if !laterPrefixes.isEmpty {
            members.append(("later", .array(laterPrefixes.map(JSON.string))))
        }
        if let blocked {
            members.append(("blockedKeys", Self.json(blocked.keys)))
            members.append(("blockedPrefixes", Self.json(blocked.prefixes)))
        }
        if isKey { members.append(("isKey", .bool(true))) }
        if !storedReader.isEmpty { members.append(("reader", .string(storedReader))) }
        if !failureReason.isEmpty { members.append(("refusal", .string(failureReason))) }
        if !obstacle.isEmpty { members.append(("obstacle", .string(obstacle))) }
        if triedRevision > 0 { members.append(("tried", .integer(triedRevision))) }
        if !subscriber.labels.isEmpty {
            let labels = subscriber.labels.sorted { $0.key < $1.key }
            members.append(("labels", .object(labels.map { ($0.key, .string($0.value)) })))
        }
        // In an array, a trace cannot be taken for the status of a running reader.
        let object: JSON = .object(members)
        return Array((process.hasSuffix(Self.traceProcess) ? .array([object]) : object).text.utf8)
    }

    private static func json(_ keys: [[UInt8]]) -> JSON {
        .array(keys.map { .string(Base64.encode($0)) })
    }

    init(subscriber: Subscriber, range: String) {
        self.subscriber = subscriber
        self.range = range
    }

    /// Parses a trace; nil if the pair is not one.
    package init?(trace pair: Etcd.KeyValue) {
        guard pair.value.first == UInt8(ascii: "[") else { return nil }
        var element: Etcd.KeyValue = pair
        element.value = pair.value.dropFirst().dropLast()
        self.init(element)
    }

    /// Parses a status; nil if the pair is not one.
    ///
    /// `JSONDecoder` would hash the names before `String(untrusted:)` sees them, so one subscriber
    /// could stall every reader.
    public init?(_ pair: Etcd.KeyValue) {
        // A slash must follow the name.
        guard let key = StatusKey(ArraySlice(pair.key)), key.name.endIndex < pair.key.count else {
            return nil
        }
        self.init(
            subscriber: Subscriber(name: String(untrusted: key.name)),
            range: String(untrusted: key.label))
        var report = self
        var reader = JSONReader([UInt8](pair.value), maxDepth: 8)
        do throws(JSONReader.ParseError) {
            try reader.readObject { (reader, name) throws(JSONReader.ParseError) in
                switch String(untrusted: name) {
                case "revision":
                    report.revision =
                        Int64(String(decoding: try reader.readNumber(), as: UTF8.self)) ?? 0
                case "tried":
                    report.triedRevision = Int64(String(untrusted: try reader.readNumber())) ?? 0
                case "obstacle": report.obstacle = String(untrusted: try reader.readString())
                case "inRollout": report.isInRollout = try reader.readBool()
                case "isKey": report.isKey = try reader.readBool()
                case "reader":
                    let text = String(untrusted: try reader.readString())
                    report.reader = String(text.prefix { $0 != "#" })
                    report.process = String(text.dropFirst(report.reader.count + 1))
                case "rollouts": report.appliedRollouts = try Self.readRevisions(&reader)
                case "unaffectedBy": report.unaffectedBy = try Self.readRevisions(&reader)
                case "unread": report.unreadRollouts = try Self.readRevisions(&reader)
                case "unused": report.unusedKeys = try Self.readKeys(&reader)
                case "blockedKeys":
                    report.blocked = BlockedKeys(
                        keys: try Self.readKeys(&reader), prefixes: report.blocked?.prefixes ?? [])
                case "blockedPrefixes":
                    report.blocked = BlockedKeys(
                        keys: report.blocked?.keys ?? [], prefixes: try Self.readKeys(&reader))
                case "later":
                    try reader.readArray { reader throws(JSONReader.ParseError) in
                        report.laterPrefixes.append(String(untrusted: try reader.readString()))
                    }
                case "applying": report.isApplying = try reader.readBool()
                case "trying": report.isTrying = try reader.readBool()
                case "unready": report.isUnready = try reader.readBool()
                case "idle": report.isIdle = try reader.readBool()
                case "inApp": report.isInApplication = try reader.readBool()
                case "refusal":
                    report.failureReason = String(untrusted: try reader.readString())
                case "labels":
                    try reader.readObject { (reader, label) throws(JSONReader.ParseError) in
                        report.subscriber.labels[String(untrusted: label)] = String(
                            untrusted: try reader.readString())
                    }
                default: try reader.skipValue()
                }
            }
        } catch {
            return nil
        }
        self = report
        let suffix: String = StatusKey.suffix(reader: storedReader)
        if range.hasSuffix(suffix) { range.removeLast(suffix.count) }
    }

    private static func readKeys(_ reader: inout JSONReader) throws(JSONReader.ParseError)
        -> [[UInt8]]
    {
        var keys: [[UInt8]] = []
        try reader.readArray { reader throws(JSONReader.ParseError) in
            keys.append(Base64.decode(try reader.readString()) ?? [])
        }
        return keys
    }

    private static func readRevisions(_ reader: inout JSONReader) throws(JSONReader.ParseError)
        -> [Int64]
    {
        var revisions: [Int64] = []
        try reader.readArray { reader throws(JSONReader.ParseError) in
            revisions.append(Int64(String(untrusted: try reader.readNumber())) ?? 0)
        }
        return revisions
    }
}
