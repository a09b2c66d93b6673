/// The fields of a user or role request. These requests have at most four fields, all
/// length-delimited, so one type decodes them all.
public struct AuthRequestFields: Sendable {
    /// Field 1: the user or role that the request is about.
    public private(set) var first: [UInt8] = []
    /// Field 2: a password, a role, a key or a nested message.
    public private(set) var second: [UInt8] = []
    /// Field 3: a nested message, a hashed password or the end of a range.
    public private(set) var third: [UInt8] = []
    /// Field 4: the hashed password of a new user.
    public private(set) var fourth: [UInt8] = []
    /// Whether field 2 was present, even if empty.
    public private(set) var hasSecond = false

    /// Decodes a message. The name must be valid UTF-8, as gRPC requires of string fields.
    public init(_ bytes: [UInt8]) throws(EtcdError) {
        do throws(WireError) {
            var reader = WireReader(bytes[...])
            while let tag = try reader.nextTag() {
                switch tag.fieldNumber {
                case 1: first = [UInt8](try reader.readBytes(tag))
                case 2:
                    second = [UInt8](try reader.readBytes(tag))
                    hasSecond = true
                case 3: third = [UInt8](try reader.readBytes(tag))
                case 4 where tag.wireType == .lengthDelimited:
                    fourth = [UInt8](try reader.readBytes(tag))
                default: try reader.skip(tag)
                }
            }
        } catch {
            throw .malformed(error)
        }
        guard String(validating: first, as: UTF8.self) != nil else {
            throw EtcdError(
                code: .internal,
                message: "grpc: error unmarshalling request: string field contains invalid UTF-8")
        }
    }

    /// Returns the value of the bool field 1 of a message.
    public static func hasFlag(_ message: [UInt8]) throws(EtcdError) -> Bool {
        do throws(WireError) {
            var reader = WireReader(message[...])
            var isOn = false
            while let tag = try reader.nextTag() {
                if tag.fieldNumber == 1 {
                    isOn = try reader.readBool(tag)
                } else {
                    try reader.skip(tag)
                }
            }
            return isOn
        } catch {
            throw .malformed(error)
        }
    }
}
