import MartletConsulRecords
import MartletJSONCoding
import MartletSettings

/// The body of `session/create`.
struct SessionBody {
    private static let maxBytes: Int = 4 << 10
    private static let second: Int64 = 1_000_000_000
    private static let ttlRange: ClosedRange<Int64> = 10 * second...86_400 * second
    /// A smaller `LockDelay` is in seconds.
    private static let minDelayNanoseconds: Int64 = 1_000

    var record: SessionRecord
    /// The TTL of the session's lease; nil if it has none.
    let leaseSeconds: Int64?

    var endsWithAgent: Bool { !record.nodeChecks.isEmpty || !record.serviceChecks.isEmpty }

    init(_ body: [UInt8], id: String, node: String) throws(ConsulError) {
        guard body.count <= Self.maxBytes else {
            throw ConsulError(
                .payloadTooLarge, "the session exceeds the limit of \(Self.maxBytes) bytes")
        }
        let fields = try RequestFields(body.isEmpty ? nil : RequestFields.parse(body), "the body")
        record = SessionRecord(id: id, node: try fields.string("Node") ?? node)
        record.name = try fields.string("Name") ?? ""
        record.ttl = try fields.string("TTL") ?? ""
        if let delay = fields["LockDelay"] { record.lockDelayNanoseconds = try Self.delay(delay) }
        if fields.has("NodeChecks") { record.nodeChecks = try fields.strings("NodeChecks") }
        if fields.has("Checks") {
            let checks: [String] = try fields.strings("Checks")
            let kept: [String] = checks.isEmpty ? [] : record.nodeChecks
            record.nodeChecks = kept + checks.filter { !kept.contains($0) }
        }
        for check in try RequestFields.elements(fields["ServiceChecks"], "ServiceChecks") {
            record.serviceChecks.append(try RequestFields(check, "a check").string("ID") ?? "")
        }
        switch try fields.string("Behavior") ?? "" {
        case "", "release": break
        case "delete": record.deletesKeys = true
        case let other:
            throw ConsulError(.internalServerError, "Invalid Behavior setting '\(other)'")
        }
        leaseSeconds = try Self.leaseSeconds(record.ttl)
    }

    /// As in Consul, a session lasts twice its TTL. Patroni relies on that.
    private static func leaseSeconds(_ ttl: String) throws(ConsulError) -> Int64? {
        guard let nanoseconds = GoDuration.signedNanoseconds(ttl.isEmpty ? "0" : ttl) else {
            throw ConsulError(
                .internalServerError,
                "Session TTL '\(ttl)' invalid: write it with a unit, as in 30s")
        }
        guard nanoseconds != 0 else { return nil }
        guard ttlRange.contains(nanoseconds) else {
            throw ConsulError(
                .internalServerError,
                "Invalid Session TTL '\(nanoseconds)', must be between [10s=24h0m0s]")
        }
        return (2 * nanoseconds + second - 1) / second
    }

    private static func delay(_ node: JSONNode) throws(ConsulError) -> Int64 {
        let given: Int64? =
            switch node.content {
            case .string(let text):
                GoDuration.signedNanoseconds(String(decoding: text, as: UTF8.self))
            case .number(let digits):
                Double(String(decoding: digits, as: UTF8.self)).flatMap {
                    Int64(exactly: $0.rounded(.towardZero))
                }
            case .null, .bool, .array, .object: nil
            }
        guard let given else {
            throw RequestFields.invalid("LockDelay must be a duration, as in 15s")
        }
        return given < minDelayNanoseconds ? max(given, 0) * second : given
    }
}
