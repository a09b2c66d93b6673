import EtcdWire

/// Lets a member count a backup only once the client has it on disk.
///
/// After the client has verified and synced the file, it sends a marked `StatusRequest`. The mark is
/// a field that etcd's message does not have, so etcd ignores it.
package enum BackupConfirmation {
    /// In a `StatusRequest`, field 1000 requests the list of clients.
    private static let field: UInt32 = 1_001

    /// An encoded request that has only the mark.
    package static var markedRequest: [UInt8] {
        var message: [UInt8] = []
        WireWriter.appendBool(field, true, to: &message)
        return message
    }

    package static func isMarked(_ request: [UInt8]) -> Bool {
        var reader = WireReader(request[...])
        while let tag = try? reader.nextTag() {
            if tag.fieldNumber == field { return (try? reader.readBool(tag)) == true }
            guard (try? reader.skip(tag)) != nil else { break }
        }
        return false
    }
}
