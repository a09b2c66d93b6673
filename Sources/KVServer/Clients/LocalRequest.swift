import EtcdWire
import KVCore
import MartletHTTP2
import MartletReplica

/// Requests that a member serves immediately from its local status.
enum LocalRequest {
    case status
    case hash
    case defragment
    case healthCheck

    /// The access required with authentication enabled: none (nil), any user (false) or root
    /// (true).
    var needsRoot: Bool? {
        switch self {
        case .healthCheck: nil
        case .status: false
        case .hash, .defragment: true
        }
    }

    /// Returns the encoded response.
    func response(
        _ message: [UInt8], from status: MemberStatus, details: @autoclosure () -> MemberDetails
    ) throws(EtcdError) -> [UInt8] {
        switch self {
        case .status: return status.response(details())
        case .hash:
            var response = status.header()
            WireWriter.appendUInt64(2, status.stateHash & 0xffff_ffff, to: &response)
            return response
        case .defragment: return status.header()
        case .healthCheck: return try HealthStatus.response(message)
        }
    }
}

/// The status in `grpc.health.v1.Health`, for load balancers and probes. As in etcd, a running
/// member reports `serving` whether or not it has a leader.
enum HealthStatus: UInt64 {
    case serving = 1
    case notServing = 2
    case serviceUnknown = 3

    var message: [UInt8] {
        var message: [UInt8] = []
        WireWriter.appendUInt64(1, rawValue, to: &message)
        return message
    }

    /// Returns whether the request names the empty service, which means the whole server. No other
    /// service has a health status.
    static func isKnown(service request: [UInt8]) throws(EtcdError) -> Bool {
        do throws(WireError) {
            var reader = WireReader(request[...])
            var service: ArraySlice<UInt8> = []
            while let tag = try reader.nextTag() {
                if tag.fieldNumber == 1 {
                    service = try reader.readBytes(tag)
                } else {
                    try reader.skip(tag)
                }
            }
            return service.isEmpty
        } catch {
            throw .malformed(error)
        }
    }

    fileprivate static func response(_ request: [UInt8]) throws(EtcdError) -> [UInt8] {
        guard try isKnown(service: request) else {
            throw EtcdError(code: .notFound, message: "unknown service")
        }
        return serving.message
    }
}

extension MemberStatus {
    /// Returns a response that contains only the header.
    func header() -> [UInt8] {
        var message: [UInt8] = []
        responseHeader.appendField(to: &message)
        return message
    }

    /// Returns the response to Maintenance.Status.
    ///
    /// Martlet has no database file with unused pages. It reports the bytes counted against the
    /// quota as both the database size and the size in use, so their difference, which prompts etcd
    /// operators to defragment, is 0.
    fileprivate func response(_ host: MemberDetails) -> [UInt8] {
        // etcdctl divides by the size.
        let size: Int64 = max(1, Int64(logicalBytes))
        var message = header()
        WireWriter.appendString(2, Version.etcdAPI, to: &message)
        WireWriter.appendInt64(3, size, to: &message)
        WireWriter.appendUInt64(4, leader ?? 0, to: &message)
        WireWriter.appendUInt64(5, commitIndex, to: &message)
        WireWriter.appendUInt64(6, term, to: &message)
        WireWriter.appendUInt64(7, appliedIndex, to: &message)
        if leader == nil { WireWriter.appendString(8, EtcdError.noLeader.message, to: &message) }
        for alarm in alarms { WireWriter.appendString(8, alarm.text, to: &message) }
        if let restoreNotice { WireWriter.appendString(8, restoreNotice, to: &message) }
        WireWriter.appendInt64(9, size, to: &message)
        WireWriter.appendBool(10, isLearner, to: &message)
        WireWriter.appendString(11, Version.etcdAPI, to: &message)
        WireWriter.appendInt64(12, Int64(clamping: quotaBytes), to: &message)
        var report = host
        report.historyBytes = historyBytes
        report.keptBytes = changeHistoryBytes
        report.leaseBytes = leaseBytes
        report.append(to: &message)
        return message
    }
}

extension Alarm {
    /// The alarm as etcd formats it in a member's status errors.
    fileprivate var text: String {
        let name =
            switch kind {
            case .noSpace: "NOSPACE"
            case .corrupt: "CORRUPT"
            }
        return (member == 0 ? "" : "memberID:\(member) ") + "alarm:\(name) "
    }
}
