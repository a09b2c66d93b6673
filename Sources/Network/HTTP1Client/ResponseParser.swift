import MartletTextDecoding
import NIOCore
import NIOHTTP1

/// Parses one response, and accepts what Go's client accepts, because services pass Consul's checks
/// with such responses.
///
/// NIO's parser is strict to prevent request smuggling, and has no option to relax it. That risk
/// needs a connection that is reused or forwarded, so never use this parser for one.
struct ResponseParser {
    struct Invalid: Error, CustomStringConvertible {
        let cause: String
        var description: String { "invalid HTTP response: \(cause)" }
    }

    private enum State: Equatable {
        case statusLine, fields, chunkSize, trailers, untilClose, end
        case body(remaining: Int, isChunk: Bool)
    }

    /// The limit on everything but the body's data.
    private static let maxLineBytes: Int = 1 << 20
    private static let space = UInt8(ascii: " ")

    private let method: HTTPMethod
    private var state: State = .statusLine
    private var head: HTTPResponseHead = .init(version: .http1_1, status: .ok)
    private var fields: [(name: String, value: [UInt8])] = []
    private var partialLine: [UInt8] = []
    private var lineBytes: Int = 0

    init(method: HTTPMethod) { self.method = method }

    /// Whether the end of the connection completes the body.
    var endsAtClose: Bool { state == .untilClose }

    /// Consumes input up to the next part; nil if it needs more.
    mutating func next(from input: inout ByteBuffer) throws(Invalid) -> HTTPClientResponsePart? {
        while state != .end {
            guard input.readableBytes > 0 else { return nil }
            switch state {
            case .statusLine:
                if let line = try line(&input), !line.isEmpty { try takeStatus(line) }
            case .fields:
                guard let line = try line(&input) else { return nil }
                if !line.isEmpty {
                    try takeField(line)
                } else if head.status.code / 100 == 1, head.status.code != 101 {
                    state = .statusLine
                    fields = []
                } else {
                    head.headers = HTTPHeaders(fields.map { ($0, Self.trimmed($1[...])) })
                    state = try framing()
                    return .head(head)
                }
            case .chunkSize:
                guard let line = try line(&input), !line.isEmpty else { continue }
                let digits: String = Self.trimmed(line.prefix { $0 != UInt8(ascii: ";") })
                guard let size = Int(digits, radix: 16), size >= 0 else {
                    throw Invalid(cause: "a chunk has no size")
                }
                state = size == 0 ? .trailers : .body(remaining: size, isChunk: true)
            case .trailers: if try line(&input)?.isEmpty == true { state = .end }
            case .body(let remaining, let isChunk):
                let count: Int = min(remaining, input.readableBytes)
                let after: State = isChunk ? .chunkSize : .end
                state =
                    count < remaining
                    ? .body(remaining: remaining - count, isChunk: isChunk) : after
                return input.readSlice(length: count).map { .body($0) }
            case .untilClose: return input.readSlice(length: input.readableBytes).map { .body($0) }
            case .end: break
            }
        }
        return .end(nil)
    }

    /// The next line, which may end in a bare line feed (RFC 9112, section 2.2).
    private mutating func line(_ input: inout ByteBuffer) throws(Invalid) -> [UInt8]? {
        while let byte: UInt8 = input.readInteger() {
            lineBytes += 1
            guard lineBytes <= Self.maxLineBytes else {
                throw Invalid(cause: "the headers exceed \(Self.maxLineBytes) bytes")
            }
            if byte == UInt8(ascii: "\n") {
                if partialLine.last == UInt8(ascii: "\r") { partialLine.removeLast() }
                return exchange(&partialLine, with: [])
            }
            partialLine.append(byte)
        }
        return nil
    }

    private mutating func takeStatus(_ line: [UInt8]) throws(Invalid) {
        let words: [ArraySlice<UInt8>] = line.split(separator: Self.space, maxSplits: 2)
        let version: [Int?] = (words.first ?? []).dropFirst("HTTP/".utf8.count).split(
            separator: UInt8(ascii: ".")
        ).map(Self.number)
        guard words.count >= 2, line.starts(with: "HTTP/".utf8), version.count == 2,
            let major = version[0].flatMap(UInt16.init(exactly:)),
            let minor = version[1].flatMap(UInt16.init(exactly:)), words[1].count == 3,
            let code = Self.number(words[1])
        else {
            throw Invalid(cause: "it does not begin with a status line; check the port and scheme")
        }
        let reason: String = Self.trimmed(words.dropFirst(2).first ?? [])
        head.version = HTTPVersion(major: Int(major), minor: Int(minor))
        head.status = HTTPResponseStatus(statusCode: code, reasonPhrase: reason)
        state = .fields
    }

    private mutating func takeField(_ line: [UInt8]) throws(Invalid) {
        // RFC 9110, section 5.5.
        let line: [UInt8] = line.map { $0 == 0 || $0 == UInt8(ascii: "\r") ? Self.space : $0 }
        // An indented line continues the previous field (RFC 9112, section 5.2).
        if Self.isBlank(line[0]), !fields.isEmpty {
            fields[fields.count - 1].value += [Self.space] + line.drop(while: Self.isBlank)
            return
        }
        guard !Self.isBlank(line[0]), let colon = line.firstIndex(of: UInt8(ascii: ":")) else {
            throw Invalid(cause: "a header line does not begin with a name and a colon")
        }
        // `HTTPHeaders` traps on a name that is not ASCII.
        let name: [UInt8] = line[..<colon].map { $0 < 0x80 ? $0 : UInt8(ascii: "?") }
        fields.append((String(untrusted: name), Array(line[(colon + 1)...])))
    }

    /// RFC 9112, section 6.3.
    private func framing() throws(Invalid) -> State {
        let lengths: Set<Int?> = Set(
            head.headers["content-length"].filter { !$0.isEmpty }.map { Self.number($0.utf8) })
        guard lengths.count <= 1, !lengths.contains(nil) else {
            throw Invalid(cause: "Content-Length is not one number")
        }
        if method == .HEAD || [101, 204, 304].contains(head.status.code) { return .end }
        if head.headers[canonicalForm: "transfer-encoding"].last?.lowercased() == "chunked" {
            return .chunkSize
        }
        guard case let length?? = lengths.first else { return .untilClose }
        return length == 0 ? .end : .body(remaining: length, isChunk: false)
    }

    private static func isBlank(_ byte: UInt8) -> Bool {
        byte == space || byte == UInt8(ascii: "\t")
    }

    private static func trimmed(_ bytes: ArraySlice<UInt8>) -> String {
        guard let last = bytes.lastIndex(where: { !isBlank($0) }) else { return "" }
        return String(untrusted: bytes[...last].drop(while: isBlank))
    }

    private static func number(_ digits: some Collection<UInt8>) -> Int? {
        Int(String(decoding: digits, as: UTF8.self)).flatMap { $0 < 0 ? nil : $0 }
    }
}
