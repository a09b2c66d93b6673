import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletJSONCoding

extension Printer {
    /// The output of a successful change that returns no data.
    func done(_ text: String, _ header: Etcd.ResponseHeader) -> [UInt8] {
        switch format {
        case .simple, .table: TerminalLines.bytes([text])
        case .json: jsonLine(.object([("header", Self.json(header))]))
        }
    }

    /// A list of user names or role names.
    func names(_ kind: String, _ names: [String], _ header: Etcd.ResponseHeader) -> [UInt8] {
        switch format {
        case .simple, .table: TerminalLines.bytes(names)
        case .json:
            jsonLine(
                JSONObject {
                    $0.add("header", Self.json(header))
                    if !names.isEmpty { $0.add(kind, .array(names.map(JSON.string))) }
                }.json)
        }
    }

    func user(_ name: String, _ user: Etcd.UserGetResponse) -> [UInt8] {
        guard format != .json else { return names("roles", user.roles, user.header) }
        return TerminalLines.bytes([
            "User: \(name)", "Roles:" + user.roles.map { " " + $0 }.joined(),
        ])
    }

    /// - Parameter roles: the user's roles, in order.
    func user(
        _ name: String, _ user: Etcd.UserGetResponse, detail roles: [Etcd.RoleGetResponse]
    ) -> [UInt8] {
        let named = zip(user.roles, roles)
        guard format == .json else {
            return TerminalLines.bytes(["User: \(name)"])
                + named.flatMap { Array("\n".utf8) + role($0, $1) }
        }
        return jsonLine(
            .object([
                ("header", Self.json(user.header)), ("roles", .array(user.roles.map(JSON.string))),
                ("permissions", .object(named.map { ($0, .array($1.perm.map(Self.json))) })),
            ]))
    }

    func role(_ name: String, _ role: Etcd.RoleGetResponse) -> [UInt8] {
        guard format != .json else {
            return jsonLine(
                JSONObject {
                    $0.add("header", Self.json(role.header))
                    if !role.perm.isEmpty { $0.add("perm", .array(role.perm.map(Self.json))) }
                }.json)
        }
        var text = TextBuilder()
        text.line("Role \(name)")
        text.line("KV Read:")
        for permission in role.perm where permission.permType != .write {
            text.line(Array("\t\(range(permission))".utf8))
        }
        text.line("KV Write:")
        for permission in role.perm where permission.permType != .read {
            text.line(Array("\t\(range(permission))".utf8))
        }
        return text.bytes
    }

    func authStatus(_ status: Etcd.AuthStatusResponse) -> [UInt8] {
        guard format != .json else {
            return jsonLine(
                JSONObject {
                    $0.add("header", Self.json(status.header))
                    if status.enabled { $0.add("enabled", .bool(true)) }
                    $0.add("authRevision", status.authRevision)
                }.json)
        }
        return Array(
            "Authentication Status: \(status.enabled)\nAuthRevision: \(status.authRevision)\n".utf8)
    }

    /// The revoked key or range, as etcdctl prints it.
    static func revoked(_ keys: RangeArguments) -> String {
        let end = keys.range.end
        if end.isEmpty { return "key \(keys.key)" }
        return
            "range [\(keys.key), \(end == [0] ? "<open ended>" : String(decoding: end, as: UTF8.self) + ")")"
    }

    private func range(_ permission: Etcd.Permission) -> String {
        let key = cell(permission.key)
        let end = permission.rangeEnd
        if end.isEmpty { return key }
        let isPrefix = KeyRange.prefixEnd([UInt8](permission.key)) == [UInt8](end)
        return "[\(key), \(end == Data([0]) ? "<open ended>" : cell(end) + ")")"
            + (isPrefix ? " (prefix \(key))" : "")
    }

    private static func json(_ permission: Etcd.Permission) -> JSON {
        JSONObject {
            $0.add("permType", Int64(permission.permType.rawValue))
            if !permission.key.isEmpty { $0.add("key", .base64(permission.key)) }
            if !permission.rangeEnd.isEmpty { $0.add("range_end", .base64(permission.rangeEnd)) }
        }.json
    }
}
