import MartletByteCoding

/// The state as block 7 of a snapshot (`SnapshotFormat`).
extension AuthState {
    func append(to bytes: inout [UInt8]) {
        bytes.append(isEnabled ? 1 : 0)
        bytes.append(littleEndian: revision)
        bytes.append(lengthPrefixed: tokenSecret)
        bytes.append(littleEndian: UInt32(users.items.count))
        for user in users.items {
            bytes.append(lengthPrefixed: user.name)
            bytes.append(user.passwordHash == nil ? 0 : 1)
            bytes.append(lengthPrefixed: user.passwordHash ?? [])
            bytes.append(littleEndian: user.passwordRevision)
            bytes.append(littleEndian: UInt32(user.roles.count))
            for role in user.roles { bytes.append(lengthPrefixed: role) }
        }
        bytes.append(littleEndian: UInt32(roles.items.count))
        for role in roles.items {
            bytes.append(lengthPrefixed: role.name)
            bytes.append(littleEndian: UInt32(role.permissions.count))
            for permission in role.permissions { permission.append(to: &bytes) }
        }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init()
        isEnabled = try reader.integer(UInt8.self) != 0
        revision = try reader.integer()
        tokenSecret = [UInt8](try reader.lengthPrefixed())
        let users = try reader.list(elementBytes: 21) { reader throws(MalformedBytes) in
            let name = [UInt8](try reader.lengthPrefixed())
            let hasPassword = try reader.integer(UInt8.self) != 0
            let hash = [UInt8](try reader.lengthPrefixed())
            var user = User(
                name: name, passwordHash: hasPassword ? hash : nil,
                passwordRevision: try reader.integer())
            user.roles = try reader.list(elementBytes: 4) { reader throws(MalformedBytes) in
                [UInt8](try reader.lengthPrefixed())
            }
            return user
        }
        let roles = try reader.list(elementBytes: 8) { reader throws(MalformedBytes) in
            let name = [UInt8](try reader.lengthPrefixed())
            let permissions = try reader.list(elementBytes: Permission.minimumBytes) {
                reader throws(MalformedBytes) in try Permission(&reader)
            }
            return Role(name: name, permissions: permissions)
        }
        for user in users { self.users.set(user) }
        for role in roles { self.roles.set(role) }
        guard revision >= 1, [0, Self.tokenSecretBytes].contains(tokenSecret.count),
            self.users.isExactly(users.map(\.name)), self.roles.isExactly(roles.map(\.name)),
            !isEnabled || self.users[Self.root]?.isRoot ?? false
        else { throw MalformedBytes("the users or roles are inconsistent") }
    }
}

extension NameTable {
    /// Returns whether the table has exactly these names in this order, which shows that the
    /// decoded names were sorted and unique.
    fileprivate func isExactly(_ names: [[UInt8]]) -> Bool { items.map(\.name) == names }
}
