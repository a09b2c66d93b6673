import NIOCore

/// The unencrypted first message of a TLS connection (RFC 8446, section 4.1.2).
struct TLSClientHello {
    /// As the length of a peer frame, these bytes would announce over 64 KiB, which no first one has.
    private static let start: [UInt8] = [0x16, 0x03, 0x01]
    /// The headers of the record and the message, the version and the random number.
    private static let fixedBytes: Int = 5 + 4 + 2 + 32
    private static let protocolExtension: UInt16 = 16

    private let bytes: ByteBuffer

    /// Returns nil unless a connection's first bytes begin such a message.
    init?(_ bytes: ByteBuffer) {
        guard bytes.readableBytesView.starts(with: Self.start) else { return nil }
        self.bytes = bytes
    }

    /// Whether the received part offers an application protocol. gRPC clients must, and members
    /// never do.
    var offersProtocol: Bool {
        var rest: ByteBuffer = bytes
        guard rest.readSlice(length: Self.fixedBytes) != nil,
            rest.readLengthPrefixedSlice(as: UInt8.self) != nil,  // Session ID
            rest.readLengthPrefixedSlice(as: UInt16.self) != nil,  // Cipher suites
            rest.readLengthPrefixedSlice(as: UInt8.self) != nil,  // Compression methods
            rest.readInteger(as: UInt16.self) != nil  // Length of the extensions
        else { return false }
        while let type = rest.readInteger(as: UInt16.self) {
            if type == Self.protocolExtension { return true }
            guard rest.readLengthPrefixedSlice(as: UInt16.self) != nil else { break }
        }
        return false
    }
}
