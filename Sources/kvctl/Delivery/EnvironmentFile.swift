import KVClient
import MartletSettings
import MartletTextDecoding

/// The `NAME=VALUE` lines that shells, systemd and dotenv libraries read.
enum EnvironmentFile {
    private static let backslash = UInt8(ascii: "\\")
    private static let apostrophe = UInt8(ascii: "'")
    private static let underscore = UInt8(ascii: "_")

    /// `db/max-size` is `DB_MAX_SIZE`.
    static func variable(_ name: [UInt8]) -> [UInt8] {
        var letters: [UInt8] = name
        if name.contains(where: { $0 >= 0x80 }) {
            letters = String(untrusted: name).uppercased().map {
                $0.asciiValue ?? underscore
            }
        }
        let variable: [UInt8] = letters.map { byte in
            guard isAlphanumeric(byte) else { return underscore }
            return byte >= 0x61 ? byte - 0x20 : byte
        }
        // Digits precede the letters and the underscore.
        return (variable.first ?? 0) <= 0x39 ? [underscore] + variable : variable
    }

    /// Whether shells and systemd accept this name.
    static func canHold(name: [UInt8]) -> Bool {
        (name.first ?? 0) > 0x39 && name.allSatisfy { isAlphanumeric($0) || $0 == underscore }
    }

    /// Strips what editors add: a byte-order mark, and trailing LF and CRLF.
    static func value(_ bytes: [UInt8]) -> [UInt8] {
        guard bytes.last == 0x0a || bytes.hasByteOrderMark else { return bytes }
        var value: ArraySlice<UInt8> = bytes.withoutByteOrderMark
        while value.last == 0x0a { value = value.withoutLineEnd }
        return Array(value)
    }

    /// The file, and a warning for each value that has no spelling which all readers agree on. Such
    /// a value is written for shells and systemd.
    static func text(of settings: [SettingList.Setting]) -> (bytes: [UInt8], warnings: [String]) {
        var text: [UInt8] = []
        var lastLines: [UInt8] = []
        var ambiguous: [[UInt8]] = []
        var lastName: [UInt8]?
        for setting in settings {
            let value: [UInt8] = value(setting.value)
            let (spelling, isPortable) = quoted(value)
            let line: [UInt8] = setting.name + [UInt8(ascii: "=")] + spelling + [0x0a]
            if !isPortable { ambiguous.append(setting.name) }
            guard value.last == backslash else {
                text += line
                continue
            }
            // python-dotenv takes the closing quote for an escaped one if any other follows it.
            if let lastName { ambiguous += [lastName, setting.name] }
            lastLines += line
            lastName = setting.name
        }
        let warnings: [String] = ambiguous.map {
            "a shell reads \(String(rawBytes: $0)) correctly, but dotenv libraries may not; "
                + "for those, use --json or kvctl run"
        }
        return (text + lastLines, warnings)
    }

    /// Docker does not interpret quotes, so they are added only when needed.
    private static func quoted(_ value: [UInt8]) -> (spelling: [UInt8], isPortable: Bool) {
        let isPlain: Bool = value.allSatisfy {
            // This range has `+,-./:` and the digits.
            let isPathCharacter: Bool = $0 >= 0x2b && $0 <= 0x3a
            return isAlphanumeric($0) || isPathCharacter || "_@%=".utf8.contains($0)
        }
        guard !isPlain else { return (value, true) }
        // Dotenv libraries convert line endings, and some expand `${NAME}` in single quotes too.
        let isPortable: Bool = !value.contains(0x0d) && !value.contains("${".utf8)
        // In single quotes, they decode `\\` and `\'`, and a shell does not.
        if !value.contains(apostrophe), value.last != backslash,
            !value.contains([backslash, backslash])
        {
            return ([apostrophe] + value + [apostrophe], isPortable)
        }
        // In double quotes, they keep the backslash that a shell needs before `$` and a backtick.
        let escaped: [UInt8] = value.flatMap {
            "\\\"$`".utf8.contains($0) ? [backslash, $0] : [$0]
        }
        return (
            [UInt8(ascii: "\"")] + escaped + [UInt8(ascii: "\"")],
            isPortable && !value.contains(where: "$`".utf8.contains)
        )
    }

    private static func isAlphanumeric(_ byte: UInt8) -> Bool {
        let isDigit: Bool = (0x30...0x39).contains(byte)
        let isLetter: Bool = (0x61...0x7a).contains(byte | 0x20)
        return isDigit || isLetter
    }
}
