import MartletTextDecoding

// Arguments, environment variables and file names need not be UTF-8, but pass through code that
// takes strings. Each invalid byte is therefore mapped to a private-use character, and mapped back
// on output. So is every byte beyond ASCII in text that `UntrustedText` refuses.

extension String {
    /// The first of the 256 scalars that represent raw bytes, at the end of Unicode's last private
    /// use area.
    private static let firstRawScalar: UInt32 = 0x10_ff00
    /// The first UTF-8 byte of those scalars, which is rare otherwise.
    private static let rawMark: UInt8 = 0xf4

    /// Decodes arbitrary bytes losslessly: `rawBytes` returns the same bytes.
    @inlinable
    public init(rawBytes bytes: some Sequence<UInt8>) { self.init(rawArray: Array(bytes)) }

    @usableFromInline
    init(rawArray bytes: [UInt8]) {
        var repaired = String(decoding: bytes, as: UTF8.self)
        guard (try? UntrustedText.accept(repaired)) != nil else {
            self = String(
                String.UnicodeScalarView(
                    bytes.map { $0 < 0x80 ? Unicode.Scalar($0) : Self.rawScalar($0) }))
            return
        }
        if !bytes.contains(Self.rawMark), repaired.withUTF8({ $0.elementsEqual(bytes) }) {
            self = repaired
            return
        }
        var text = String.UnicodeScalarView()
        var position = 0
        while position < bytes.count {
            let length = Self.scalarLength(bytes[position])
            let piece = bytes[position..<Swift.min(position + length, bytes.count)]
            let scalars = String(validating: piece, as: UTF8.self)?.unicodeScalars
            if let scalar = scalars?.first, scalar.value < Self.firstRawScalar {
                text.append(scalar)
                position += length
            } else {
                text.append(Self.rawScalar(bytes[position]))
                position += 1
            }
        }
        self = String(text)
    }

    /// Decodes a NUL-terminated C string losslessly.
    public init(rawCString start: UnsafePointer<CChar>) {
        var bytes: [UInt8] = []
        var next = start
        while next.pointee != 0 {
            bytes.append(UInt8(truncatingIfNeeded: next.pointee))
            next += 1
        }
        self.init(rawBytes: bytes)
    }

    /// The bytes that the string was decoded from; for an ordinary string, its UTF-8.
    public var rawBytes: [UInt8] { withRawBytes { Array($0) } }

    /// Lends `rawBytes`, which for an ordinary string need no copy.
    package func withRawBytes<Value>(_ body: (UnsafeRawBufferPointer) -> Value) -> Value {
        var text: String = self
        return text.withUTF8 {
            $0.contains(Self.rawMark)
                ? restoredBytes.withUnsafeBytes(body) : body(UnsafeRawBufferPointer($0))
        }
    }

    private var restoredBytes: [UInt8] {
        var bytes: [UInt8] = []
        for scalar in unicodeScalars {
            if scalar.value >= Self.firstRawScalar {
                bytes.append(UInt8(scalar.value - Self.firstRawScalar))
            } else {
                bytes += Array(String(scalar).utf8)
            }
        }
        return bytes
    }

    private static func scalarLength(_ lead: UInt8) -> Int {
        switch lead {
        case 0xc0...0xdf: 2
        case 0xe0...0xef: 3
        case 0xf0...0xff: 4
        default: 1
        }
    }

    private static func rawScalar(_ byte: UInt8) -> Unicode.Scalar {
        guard let scalar = Unicode.Scalar(firstRawScalar + UInt32(byte)) else {
            preconditionFailure("the last 256 code points are scalars")
        }
        return scalar
    }
}
