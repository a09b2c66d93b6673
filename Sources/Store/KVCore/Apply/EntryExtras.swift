import MartletByteCoding

/// The metadata that an entry carries in addition to its request.
///
/// Each item is tag u8, length u16 (little-endian) and bytes. The reason comes first. Unknown tags
/// are skipped.
public struct EntryExtras: Equatable, Sendable {
    private enum Tag: UInt8 {
        case reason = 1
        case address = 2
        case checkedRules = 3
        case identity = 4
    }

    /// The maximum length of a reason, in bytes.
    public static let maximumReasonBytes = 256

    /// The client's reason for the change. Its presence, even if empty, marks a manual change,
    /// which the change history retains. It is nil for an automatic change.
    public var reason: [UInt8]?
    /// The client's address, for display.
    public var address: [UInt8]
    /// The revision of the newest validation rule that the request was checked against; 0 if there
    /// were no rules.
    public var ruleRevision: Int64
    /// The command that a manual change belongs to.
    public var identity: ChangeIdentity?

    /// Creates extras; omitted items are not encoded.
    public init(reason: [UInt8]? = nil, address: [UInt8] = [], ruleRevision: Int64 = 0) {
        self.reason = reason
        self.address = address
        self.ruleRevision = ruleRevision
    }

    /// Returns the bytes that follow the user name in an entry. Each item must be shorter than
    /// 65,536 bytes.
    public func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        func append(_ tag: Tag, _ part: [UInt8]) {
            bytes.append(tag.rawValue)
            bytes.append(littleEndian: UInt16(part.count))
            bytes += part
        }
        if let reason { append(.reason, reason) }
        if !address.isEmpty { append(.address, address) }
        if ruleRevision > 0 {
            var part: [UInt8] = []
            part.append(littleEndian: ruleRevision)
            append(.checkedRules, part)
        }
        if let identity {
            var part: [UInt8] = []
            identity.append(to: &part)
            append(.identity, part)
        }
        return bytes
    }

    /// The first byte of extras that have a reason.
    static var reasonTag: UInt8 { Tag.reason.rawValue }

    /// Decodes an entry's extras, ignoring unknown and malformed items.
    public init(decoding bytes: ArraySlice<UInt8>) {
        self.init()
        var rest = bytes
        while rest.count >= 3 {
            let tag = Tag(rawValue: rest[rest.startIndex])
            let length = rest.dropFirst().withUnsafeBytes { Int($0.integer(UInt16.self, at: 0)) }
            let part = Array(rest.dropFirst(3).prefix(length))
            rest = rest.dropFirst(3 + length)
            switch tag {
            case .reason: reason = part
            case .address: address = part
            case .checkedRules: ruleRevision = part.count == 8 ? part.integer(at: 0) : 0
            case .identity:
                identity = try? part[...].parsed { reader throws(MalformedBytes) in
                    try ChangeIdentity(&reader)
                }
            case nil: break
            }
        }
    }
}
