import EtcdWire
import MartletJSONCoding

/// Summarizes a request for logs and traces. A summary includes keys but never values, which may be
/// secrets.
enum RequestSummary {
    /// The maximum number of keys listed for a transaction.
    private static let maxKeys = 3
    /// Longer keys are truncated to this many bytes.
    private static let maxKeyBytes = 200

    /// - Parameter message: The request message. If it is truncated, the missing fields are
    ///   omitted.
    static func text(of method: RPCMethod, _ message: [UInt8]) -> String {
        switch method {
        case .range, .rangeStream, .deleteRange: range(message[...]) ?? ""
        case .put: key(message[...], field: 1) ?? ""
        case .txn: txn(message)
        case .leaseGrant, .leaseRevoke, .leaseTimeToLive:
            number(message, field: method == .leaseGrant ? 2 : 1).map {
                "lease \(String($0, radix: 16))"
            } ?? ""
        // The handlers of these requests strip everything but the name from the message.
        case .authenticate, .authUserAdd, .authUserGet, .authUserDelete, .authUserChangePassword,
            .authUserGrantRole, .authUserRevokeRole, .authRoleAdd, .authRoleGet, .authRoleDelete,
            .authRoleGrantPermission, .authRoleRevokePermission:
            key(message[...], field: 1) ?? ""
        default: ""
        }
    }

    private static func quoted(_ key: ArraySlice<UInt8>) -> String {
        let shown = JSON.quoted(String(decoding: key.prefix(maxKeyBytes), as: UTF8.self))
        return key.count > maxKeyBytes ? shown + "…" : shown
    }

    private static func range(_ message: ArraySlice<UInt8>) -> String? {
        guard let key = bytes(message, field: 1) else { return nil }
        guard let end = bytes(message, field: 2), !end.isEmpty else { return quoted(key) }
        if end == [0], key == [0] { return "all keys" }
        return end == [0] ? "\(quoted(key)) and all later keys" : "\(quoted(key)) to \(quoted(end))"
    }

    private static func key(_ message: ArraySlice<UInt8>, field: UInt32) -> String? {
        bytes(message, field: field).map(quoted)
    }

    /// Lists the keys of the operations in both branches of a transaction.
    private static func txn(_ message: [UInt8]) -> String {
        var keys: [String] = []
        visit(message[...]) { number, operation in
            guard number == 2 || number == 3 else { return }
            visit(operation) { kind, request in
                // Skip nested transactions, whose first field is a comparison and not a key.
                guard kind < 4 else { return }
                if let key = key(request, field: 1), !keys.contains(key) { keys.append(key) }
            }
        }
        return keys.prefix(maxKeys).joined(separator: ", ") + (keys.count > maxKeys ? " …" : "")
    }

    // MARK: - Parsing truncated messages

    private static func bytes(_ message: ArraySlice<UInt8>, field: UInt32) -> ArraySlice<UInt8>? {
        var found: ArraySlice<UInt8>?
        visit(message) { if $0 == field { found = $1 } }
        return found
    }

    /// Calls `body` with each length-delimited field. The last one may be truncated.
    private static func visit(
        _ message: ArraySlice<UInt8>, _ body: (UInt32, ArraySlice<UInt8>) -> Void
    ) {
        var rest = message
        while true {
            var reader = WireReader(rest)
            guard let tag = try? reader.nextTag() else { return }
            if tag.wireType == .lengthDelimited {
                guard let length = try? reader.varint() else { return }
                rest = rest.dropFirst(reader.readCount)
                body(tag.fieldNumber, rest.prefix(Int(clamping: length)))
                rest = rest.dropFirst(Int(clamping: length))
            } else {
                guard (try? reader.skip(tag)) != nil else { return }
                rest = rest.dropFirst(reader.readCount)
            }
        }
    }

    private static func number(_ message: [UInt8], field: UInt32) -> UInt64? {
        var reader = WireReader(message[...])
        while let tag = try? reader.nextTag() {
            if tag.fieldNumber == field { return try? reader.readUInt64(tag) }
            guard (try? reader.skip(tag)) != nil else { return nil }
        }
        return nil
    }
}
