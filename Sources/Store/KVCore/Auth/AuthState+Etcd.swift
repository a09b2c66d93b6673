import EtcdWire

/// The import and export of users and roles in etcd's stored format.
extension AuthState {
    /// Adds an `authpb.Role`. Older etcd versions accepted permissions with an empty key range;
    /// they grant nothing and are dropped.
    mutating func add(role message: [UInt8]) throws(EtcdError) {
        var name = [UInt8]()
        var permissions = [[UInt8]]()
        try Self.read(message) { field, reader throws(WireError) in
            switch field.fieldNumber {
            case 1: name = [UInt8](try reader.readBytes(field))
            case 2: permissions.append([UInt8](try reader.readBytes(field)))
            default: try reader.skip(field)
            }
        }
        _ = try apply(AuthEntry(.addRole(name), tokenSecret: []))
        for message in permissions {
            let permission = try Permission(decoding: message)
            guard permission.isValid else { continue }
            _ = try apply(AuthEntry(.grantPermission(permission, role: name), tokenSecret: []))
        }
    }

    /// Adds an `authpb.User` with its existing password hash. Roles that do not exist are ignored.
    mutating func add(user message: [UInt8]) throws(EtcdError) {
        var name = [UInt8]()
        var hash = [UInt8]()
        var roles = [[UInt8]]()
        var options = [UInt8]()
        try Self.read(message) { field, reader throws(WireError) in
            switch field.fieldNumber {
            case 1: name = [UInt8](try reader.readBytes(field))
            case 2: hash = [UInt8](try reader.readBytes(field))
            case 3: roles.append([UInt8](try reader.readBytes(field)))
            case 4: options = [UInt8](try reader.readBytes(field))
            default: try reader.skip(field)
            }
        }
        let hasPassword = !(try AuthRequestFields.hasFlag(options)) && !hash.isEmpty
        _ = try apply(
            AuthEntry(.addUser(name, passwordHash: hasPassword ? hash : nil), tokenSecret: []))
        for role in roles where role == Self.root || self.roles[role] != nil {
            _ = try apply(AuthEntry(.grantRole(role, user: name), tokenSecret: []))
        }
    }

    /// Each role's name and `authpb.Role`.
    package func etcdRoles() -> [(key: [UInt8], value: [UInt8])] {
        roles.items.map { role in
            var message: [UInt8] = []
            WireWriter.appendBytes(1, role.name[...], to: &message)
            for permission in role.permissions { permission.appendField(2, to: &message) }
            return (role.name, message)
        }
    }

    /// Each user's name and `authpb.User`.
    package func etcdUsers() -> [(key: [UInt8], value: [UInt8])] {
        users.items.map { user in
            var message: [UInt8] = []
            WireWriter.appendBytes(1, user.name[...], to: &message)
            WireWriter.appendBytes(2, (user.passwordHash ?? [])[...], to: &message)
            for role in user.roles { WireWriter.appendPresentBytes(3, role[...], to: &message) }
            let options: WireWriter.OpenMessage = WireWriter.beginMessage(4, to: &message)
            WireWriter.appendBool(1, user.passwordHash == nil, to: &message)
            WireWriter.endMessage(options, to: &message)
            return (user.name, message)
        }
    }

    private static func read(
        _ message: [UInt8], _ take: (WireTag, inout WireReader) throws(WireError) -> Void
    ) throws(EtcdError) {
        do throws(WireError) {
            var reader = WireReader(message[...])
            while let tag = try reader.nextTag() { try take(tag, &reader) }
        } catch {
            throw .malformed(error)
        }
    }
}
