/// How keys are called as files, and files as keys.
///
/// A key's parts are folders and a file, by their own names. Only what no file system holds is
/// called otherwise, and each of these names means one key only:
///
/// | in the key | as a file |
/// |---|---|
/// | the value of a key that has others below it | `%value` in its folder |
/// | an empty part, as at the end of `cache/` | `%` |
/// | `.` and `..` | `%2E` and `%2E%2E` |
/// | a part with a zero byte | `%x` and all its bytes in hexadecimal |
/// | a part of more than 255 bytes | pieces, one in the other: `…%/%…` |
/// | a part that looks like one of these | with one more `%` in front |
enum FolderPath {
    static let slash = UInt8(ascii: "/")
    /// The file with a folder's own value.
    static let ownValue = Array("%value".utf8)

    private static let percent = UInt8(ascii: "%")
    private static let maximumNameBytes = 255
    private static let names: [(part: [UInt8], name: [UInt8])] = [
        ([], Array("%".utf8)), (Array(".".utf8), Array("%2E".utf8)),
        (Array("..".utf8), Array("%2E%2E".utf8)),
    ]

    /// What a file stands for.
    enum Meaning: Equatable {
        /// The key behind the prefix.
        case key([UInt8])
        /// The key that the folder itself is.
        case folder
    }

    /// The names of the folders and, at the end, of the file.
    static func path(ofKey key: [UInt8]) -> [[UInt8]] {
        key.split(separator: slash, omittingEmptySubsequences: false)
            .flatMap { pieces(name(ofPart: Array($0))) }
    }

    /// What a path below the folder means.
    static func meaning(ofPath path: [UInt8]) -> Meaning {
        var names = joined(path.split(separator: slash).map(Array.init))
        if names.last == ownValue { names.removeLast() }
        guard !names.isEmpty else { return .folder }
        return .key(Array(names.map(part(ofName:)).joined(separator: [slash])))
    }

    // MARK: Parts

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

    /// True for the names above, with any number of `%` in front.
    private static func isSpecial(_ name: [UInt8]) -> Bool {
        guard name.first == percent else { return false }
        let bytes: [UInt8] = [percent] + name.drop { $0 == percent }
        return bytes == ownValue || names.contains { $0.name == bytes }
            || self.bytes(ofHexName: bytes) != nil
    }

    private static func hex(_ byte: UInt8) -> [UInt8] { Array(Printer.hexByte(byte).utf8) }

    /// Nil if it isn't the name of a part with a zero byte.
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

    /// A piece that is as long as a name can be and ends with `%` goes on in the folder of its
    /// name, behind another `%`.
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

/// What keys begin with, as people write it. `config` means the folder `config/`; a prefix that
/// ends with another separator, such as `web-`, is one as it is.
struct FolderPrefix: Equatable {
    let bytes: [UInt8]
    /// The last slash was left out.
    let isCompleted: Bool

    init(_ text: [UInt8]) {
        isCompleted = text.last.map(Self.belongsToName) ?? false
        bytes = isCompleted ? text + [FolderPath.slash] : text
    }

    /// The key that the folder itself is; nil if there can't be one.
    var folderKey: [UInt8]? {
        bytes.last == FolderPath.slash && bytes.count > 1 ? Array(bytes.dropLast()) : nil
    }

    /// The key of a file; nil if it can't have one.
    func key(ofPath path: [UInt8]) -> [UInt8]? {
        switch FolderPath.meaning(ofPath: path) {
        case .key(let key): bytes.isEmpty && key.isEmpty ? nil : bytes + key
        case .folder: folderKey
        }
    }

    /// Letters and digits of any language.
    private static func belongsToName(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), 0x80...:
            true
        default: false
        }
    }
}
