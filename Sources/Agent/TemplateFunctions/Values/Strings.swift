import MartletGoTemplate
import MartletTextDecoding

/// The functions of Go's `strings` and `bytes` packages, with byte-identical results.
enum Strings {
    /// The first index of a substring at or after `start`. It runs in linear time
    /// (Knuth-Morris-Pratt).
    static func find(_ part: [UInt8], in text: [UInt8], from start: Int = 0) -> Int? {
        guard let first = part.first else { return start <= text.count ? start : nil }
        guard var place = text[min(start, text.count)...].firstIndex(of: first) else { return nil }
        // The failure table: for each matched length, the longest proper prefix that is also a
        // suffix.
        var shorter = [0]
        var matched = 0
        while place < text.count {
            if text[place] == part[matched] {
                matched += 1
                place += 1
                if matched == part.count { return place - matched }
                if shorter.count == matched {
                    var length = shorter[matched - 1]
                    while length > 0, part[length] != part[matched - 1] {
                        length = shorter[length - 1]
                    }
                    let isLonger = matched > 1 && part[length] == part[matched - 1]
                    shorter.append(isLonger ? length + 1 : 0)
                }
            } else if matched > 0 {
                matched = shorter[matched]
            } else {
                place += 1
            }
        }
        return nil
    }

    static func contains(_ text: [UInt8], _ part: [UInt8]) -> Bool { find(part, in: text) != nil }

    /// Splits at a separator, or into characters if the separator is empty.
    static func split(
        _ text: [UInt8], by separator: [UInt8], upTo count: Int = .max
    ) -> [[UInt8]] {
        guard count > 0 else { return [] }
        var pieces: [[UInt8]] = []
        var place = 0
        while pieces.count + 1 < count {
            let end: Int
            if separator.isEmpty {
                guard place < text.count else { return pieces }
                end = place + DecodedCharacter(text, at: place).size
                if end == text.count { break }
            } else {
                guard let next = find(separator, in: text, from: place) else { break }
                end = next
            }
            pieces.append(Array(text[place..<end]))
            place = end + separator.count
        }
        if separator.isEmpty, place >= text.count { return pieces }
        pieces.append(Array(text[place...]))
        return pieces
    }

    /// Replaces the first `count` occurrences of a substring, or all if `count` is negative.
    static func replace(
        _ text: [UInt8], _ old: [UInt8], by new: [UInt8], count: Int = -1, _ meter: Meter
    ) throws(Failure) -> [UInt8] {
        var out: [UInt8] = []
        var place = 0
        var done = 0
        while count < 0 || done < count {
            let next: Int
            if old.isEmpty {
                // An empty substring matches between any two characters, and at both ends.
                if done > 0 {
                    guard place < text.count else { break }
                    next = place + DecodedCharacter(text, at: place).size
                } else {
                    next = 0
                }
            } else {
                guard let found = find(old, in: text, from: place) else { break }
                next = found
            }
            out += text[place..<next] + new
            place = next + old.count
            done += 1
            try meter.check(byteCount: out.count)
        }
        return out + text[place...]
    }

    static func join(_ pieces: [[UInt8]], _ separator: [UInt8]) -> [UInt8] {
        Array(pieces.joined(separator: separator))
    }

    static func removePrefix(_ prefix: [UInt8], of text: [UInt8]) -> [UInt8] {
        text.starts(with: prefix) ? Array(text.dropFirst(prefix.count)) : text
    }

    static func hasSuffix(_ text: [UInt8], _ suffix: [UInt8]) -> Bool {
        text.reversed().starts(with: suffix.reversed())
    }

    static func removeSuffix(_ suffix: [UInt8], of text: [UInt8]) -> [UInt8] {
        hasSuffix(text, suffix) ? Array(text.dropLast(suffix.count)) : text
    }

    /// Removes matching characters from both ends.
    static func trim(_ text: [UInt8], where isSpare: (UnicodeScalar) -> Bool) -> [UInt8] {
        var start = 0
        while start < text.count {
            let character = DecodedCharacter(text, at: start)
            guard isSpare(character.scalar) else { break }
            start += character.size
        }
        var end = text.count
        while end > start {
            // Back up over at most three continuation bytes to the character's first byte.
            var place = end - 1
            while place > start, end - place < 4, text[place] & 0xc0 == 0x80 { place -= 1 }
            if place + DecodedCharacter(text, at: place).size != end { place = end - 1 }
            guard isSpare(DecodedCharacter(text, at: place).scalar) else { break }
            end = place
        }
        return Array(text[start..<end])
    }

    static func trim(_ text: [UInt8], _ characters: [UInt8]) -> [UInt8] {
        let spare = Set(Characters(characters).map(\.scalar))
        return trim(text, where: spare.contains)
    }

    static func trimSpace(_ text: [UInt8]) -> [UInt8] { trim(text, where: isSpace) }

    static func isSpace(_ scalar: UnicodeScalar) -> Bool {
        scalar.properties.isWhitespace
    }

    // MARK: - Case

    /// Maps each character to one character, as Go does: `ß` is unchanged, because its upper case
    /// has two letters.
    static func map(
        _ text: [UInt8], _ change: (UnicodeScalar) -> UnicodeScalar
    ) -> [UInt8] {
        var out: [UInt8] = []
        out.reserveCapacity(text.count)
        for character in Characters(text) {
            let changed = change(character.scalar)
            if changed.isASCII {
                out.append(UInt8(changed.value))
            } else {
                out += Array(String(changed).utf8)
            }
        }
        return out
    }

    static func lower(_ text: [UInt8]) -> [UInt8] { map(text, lower) }
    static func upper(_ text: [UInt8]) -> [UInt8] { map(text, upper) }

    static func lower(_ scalar: UnicodeScalar) -> UnicodeScalar { scalar.lower }
    static func upper(_ scalar: UnicodeScalar) -> UnicodeScalar { scalar.upper }
    static func title(_ scalar: UnicodeScalar) -> UnicodeScalar { scalar.title }

    /// Capitalizes the first letter of each word, and leaves the rest. An apostrophe or a dot
    /// between letters does not end a word.
    static func titleWords(_ text: [UInt8]) -> [UInt8] {
        let all = Characters(text).map(\.scalar)
        var isInWord = false
        var out: [UInt8] = []
        for (place, scalar) in all.enumerated() {
            let isPart = scalar.isLetter || scalar.isDigit || scalar == "_" || isMark(scalar)
            let joins =
                isInWord && ["'", "\u{2019}", ".", ":", "\u{b7}"].contains(scalar)
                && place + 1 < all.count && all[place + 1].isLetter && all[place - 1].isLetter
            let written = isPart && !isInWord && scalar.isLetter ? title(scalar) : scalar
            out += Array(String(written).utf8)
            isInWord = isPart || joins
        }
        return out
    }

    private static func isMark(_ scalar: UnicodeScalar) -> Bool {
        switch scalar.properties.generalCategory {
        case .nonspacingMark, .spacingMark, .enclosingMark: true
        default: false
        }
    }

    /// Indents each non-empty line by `count` spaces.
    static func indent(_ text: [UInt8], by count: Int, _ meter: Meter) throws(Failure) -> [UInt8] {
        var out: [UInt8] = []
        var isAtStart = true
        for byte in text {
            if isAtStart, byte != 0x0a {
                out += Array(repeating: 0x20, count: min(count, meter.limits.textBytes))
                try meter.check(byteCount: out.count)
            }
            out.append(byte)
            isAtStart = byte == 0x0a
        }
        return out
    }
}
