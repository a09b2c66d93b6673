import EtcdWire
import MartletByteCoding

/// Read or write access to a range of keys (`authpb.Permission`).
public struct Permission: Equatable, Sendable {
    /// The type of access. The raw values are etcd's.
    public enum Access: UInt8, Sendable {
        /// Reading and watching.
        case read = 0
        /// Putting and deleting.
        case write = 1
        /// Both reading and writing.
        case readWrite = 2

        /// Returns whether this access includes `other`.
        func includes(_ other: Access) -> Bool { self == .readWrite || self == other }
    }

    /// The access that the permission grants.
    public var access: Access
    /// The key, or the first key of the range.
    public var key: [UInt8]
    /// The end of the range, as in a request: empty for a single key, `\0` for all keys from `key`
    /// on.
    public var rangeEnd: [UInt8]

    /// Creates a permission for a key or a range.
    public init(_ access: Access, key: [UInt8], rangeEnd: [UInt8] = []) {
        self.access = access
        self.key = key
        self.rangeEnd = rangeEnd
    }

    /// Decodes an `authpb.Permission`, and rejects an unknown access type.
    public init(decoding message: [UInt8]) throws(EtcdError) {
        var type: UInt64 = 0
        var key = [UInt8]()
        var rangeEnd = [UInt8]()
        do throws(WireError) {
            var reader = WireReader(message[...])
            while let tag = try reader.nextTag() {
                switch tag.fieldNumber {
                case 1: type = try reader.readUInt64(tag)
                case 2: key = [UInt8](try reader.readBytes(tag))
                case 3: rangeEnd = [UInt8](try reader.readBytes(tag))
                default: try reader.skip(tag)
                }
            }
        } catch {
            throw .malformed(error)
        }
        guard let access = UInt8(exactly: type).flatMap(Access.init(rawValue:)) else {
            throw .invalidAuthManagement
        }
        self.init(access, key: key, rangeEnd: rangeEnd)
    }

    /// Appends the permission as a field of type `authpb.Permission`.
    package func appendField(_ field: UInt32, to message: inout [UInt8]) {
        let open: WireWriter.OpenMessage = WireWriter.beginMessage(field, to: &message)
        WireWriter.appendUInt64(1, UInt64(access.rawValue), to: &message)
        WireWriter.appendBytes(2, key[...], to: &message)
        WireWriter.appendBytes(3, rangeEnd[...], to: &message)
        WireWriter.endMessage(open, to: &message)
    }

    var range: KeyRange { KeyRange(key: key[...], rangeEnd: rangeEnd[...]) }

    /// Whether the range can contain a key. etcd rejects other permissions too.
    var isValid: Bool { !key.isEmpty && !range.isEmpty }

    /// Returns whether the permission has exactly this range, so that a grant or revocation of the
    /// range replaces it.
    func hasRange(key: [UInt8], rangeEnd: [UInt8]) -> Bool {
        self.key == key && self.rangeEnd == rangeEnd
    }

    /// The minimum number of bytes that `append` writes.
    static let minimumBytes = 9

    func append(to bytes: inout [UInt8]) {
        bytes.append(access.rawValue)
        bytes.append(lengthPrefixed: key)
        bytes.append(lengthPrefixed: rangeEnd)
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        guard let access = Access(rawValue: try reader.integer()) else {
            throw MalformedBytes("a permission has an unknown access type")
        }
        self.init(
            access, key: [UInt8](try reader.lengthPrefixed()),
            rangeEnd: [UInt8](try reader.lengthPrefixed()))
    }
}
