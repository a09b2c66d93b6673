import MartletChanges

/// The mapping between keys and file paths.
///
/// A key's segments become directory and file names. Only segments that a file system cannot hold
/// are escaped, and each path maps to exactly one key:
///
/// | Key | Path |
/// |---|---|
/// | The value of a key that has children | `%value` in its directory |
/// | An empty segment, as at the end of `cache/` | `%` |
/// | `.` and `..` | `%2E` and `%2E%2E` |
/// | A segment with a zero byte | `%x` and all its bytes in hexadecimal |
/// | A segment of more than 255 bytes | Nested parts: `…%/%…` |
/// | A segment that looks like one of these | An additional leading `%` |
enum KeyPathMapping {
    static let slash = UInt8(ascii: "/")
    /// The name of the file that holds the value of a directory's own key.
    static let ownValue = Array("%value".utf8)

    private static let percent = UInt8(ascii: "%")
    private static let maximumNameBytes = 255
    private static let names: [(part: [UInt8], name: [UInt8])] = [
        ([], Array("%".utf8)), (Array(".".utf8), Array("%2E".utf8)),
        (Array("..".utf8), Array("%2E%2E".utf8)),
    ]

    /// The key that a file maps to.
    enum Meaning: Equatable {
        /// A key, relative to the prefix.
        case key([UInt8])
        /// The key of the root directory itself.
        case directory
    }

    /// The path components for a key: directories, then the file.
    static func path(ofKey key: [UInt8]) -> [[UInt8]] {
        key.split(separator: slash, omittingEmptySubsequences: false)
            .flatMap { pieces(name(ofPart: Array($0))) }
    }

    /// Decodes a path that is relative to the root directory.
    static func meaning(ofPath path: [UInt8]) -> Meaning {
        var names = joined(path.split(separator: slash).map(Array.init))
        if names.last == ownValue { names.removeLast() }
        guard !names.isEmpty else { return .directory }
        return .key(Array(names.map(part(ofName:)).joined(separator: [slash])))
    }

    // MARK: Segments

    static func name(ofPart part: [UInt8]) -> [UInt8] {
        if let known = names.first(where: { $0.part == part }) { return known.name }
        if part.contains(0) { return Array("%x".utf8) + part.flatMap { hex($0) } }
        return isSpecial(part) ? [percent] + part : part
    }

    static func part(ofName name: [UInt8]) -> [UInt8] {
        if let known = names.first(where: { $0.name == name }) { return known.part }
        if let bytes = bytes(ofHexName: name) { return bytes }
        return isSpecial(name) ? Array(name.dropFirst()) : name
    }

    /// Whether the name is one of the escapes, with any number of leading `%`.
    private static func isSpecial(_ name: [UInt8]) -> Bool {
        guard name.first == percent else { return false }
        let bytes: [UInt8] = [percent] + name.drop { $0 == percent }
        return bytes == ownValue || names.contains { $0.name == bytes }
            || self.bytes(ofHexName: bytes) != nil
    }

    private static func hex(_ byte: UInt8) -> [UInt8] { Array(Printer.hexByte(byte).utf8) }

    /// Decodes a `%x…` name; nil unless it encodes a segment with a zero byte.
    private static func bytes(ofHexName name: [UInt8]) -> [UInt8]? {
        guard name.starts(with: "%x".utf8), name.count.isMultiple(of: 2) else { return nil }
        var bytes: [UInt8] = []
        for position in stride(from: 2, to: name.count, by: 2) {
            let digits = name[position..<position + 2]
            guard let byte = UInt8(String(decoding: digits, as: UTF8.self), radix: 16),
                hex(byte).elementsEqual(digits)
            else { return nil }
            bytes.append(byte)
        }
        return bytes.contains(0) ? bytes : nil
    }

    // MARK: Long names

    /// Splits a long name. A part of maximum length that ends in `%` is a directory, and the name
    /// continues in its entry after another `%`.
    private static func pieces(_ name: [UInt8]) -> [[UInt8]] {
        var pieces: [[UInt8]] = []
        var rest = name
        while rest.count > maximumNameBytes || isContinued(rest) {
            pieces.append(rest.prefix(maximumNameBytes - 1) + [percent])
            rest = [percent] + rest.dropFirst(maximumNameBytes - 1)
        }
        return pieces + [rest]
    }

    private static func joined(_ pieces: [[UInt8]]) -> [[UInt8]] {
        var names: [[UInt8]] = []
        var isContinuation = false
        for piece in pieces {
            if isContinuation, piece.first == percent {
                names[names.count - 1].removeLast()
                names[names.count - 1] += piece.dropFirst()
            } else {
                names.append(piece)
            }
            isContinuation = isContinued(piece)
        }
        return names
    }

    private static func isContinued(_ name: [UInt8]) -> Bool {
        name.count == maximumNameBytes && name.last == percent
    }
}

extension DirectoryPrefix {
    /// The key for a file; nil if the key would be empty.
    func key(ofPath path: [UInt8]) -> [UInt8]? {
        switch KeyPathMapping.meaning(ofPath: path) {
        case .key(let key): bytes.isEmpty && key.isEmpty ? nil : bytes + key
        case .directory: directoryKey
        }
    }
}
