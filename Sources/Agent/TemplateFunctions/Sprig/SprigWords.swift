import MartletGoTemplate
import MartletTextDecoding

/// sprig's functions for case conversion and word wrapping.
enum SprigWords {
    /// Splits an identifier at separators and case changes: `HTTPServer-name` has three words.
    static func words(of text: [UInt8]) -> [[UnicodeScalar]] {
        let scalars = Characters(text).map(\.scalar)
        var words: [[UnicodeScalar]] = []
        var word: [UnicodeScalar] = []
        for (place, scalar) in scalars.enumerated() {
            if scalar == "_" || scalar == "-" || Strings.isSpace(scalar) {
                words.append(word)
                word = []
                continue
            }
            if scalar.properties.isUppercase, let last = word.last {
                let next = place + 1 < scalars.count ? scalars[place + 1] : nil
                if !last.properties.isUppercase || next?.properties.isLowercase ?? false {
                    words.append(word)
                    word = []
                }
            }
            word.append(scalar)
        }
        return (words + [word]).filter { !$0.isEmpty }
    }

    static func text(_ scalars: [UnicodeScalar]) -> [UInt8] {
        scalars.flatMap { Array(String($0).utf8) }
    }

    /// Builds a function that joins the lower-case words with a separator.
    static func joined(by separator: UnicodeScalar) -> Function {
        Function(.text) { call in
            let words = words(of: call.text(0)).map { text($0.map(Strings.lower)) }
            return .text(Strings.join(words, Array(String(separator).utf8)))
        }
    }

    /// The word with its first letter in upper case and the rest in lower case.
    static func capitalized(_ word: [UnicodeScalar]) -> [UInt8] {
        text(word.prefix(1).map(Strings.upper) + word.dropFirst().map(Strings.lower))
    }

    /// Builds a function that changes the first character of each space-separated word.
    private static func changingFirst(_ change: @escaping (UnicodeScalar) -> UnicodeScalar)
        -> Function
    {
        Function(.text) { call in
            var isFirst = true
            return .text(
                Strings.map(call.text(0)) { scalar in
                    defer { isFirst = Strings.isSpace(scalar) }
                    return isFirst ? change(scalar) : scalar
                })
        }
    }

    private static func wrap(
        _ text: [UInt8], _ width: Int, _ lineEnd: [UInt8], cutsWords: Bool, _ meter: Meter
    ) throws(Failure) -> [UInt8] {
        let width = max(1, width)
        let space = UInt8(0x20)
        var out: [UInt8] = []
        var place = 0
        while text.count - place > width {
            if text[place] == space {
                place += 1
                continue
            }
            let end: Int
            if let last = text[place...(place + width)].lastIndex(of: space) {
                end = last
            } else if cutsWords {
                out += text[place..<place + width] + lineEnd
                place += width
                try meter.check(byteCount: out.count)
                continue
            } else if let next = text[(place + width)...].firstIndex(of: space) {
                end = next
            } else {
                break
            }
            out += text[place..<end] + lineEnd
            place = end + 1
            try meter.check(byteCount: out.count)
        }
        return out + text[place...]
    }

    static var functions: FunctionTable {
        [
            "snakecase": joined(by: "_"),
            "kebabcase": joined(by: "-"),
            // A capital letter does not begin a word here: FirstName becomes Firstname.
            "camelcase": Function(.text) { call in
                let words = words(of: Strings.lower(call.text(0)))
                return .text(Strings.join(words.map(capitalized), []))
            },
            "title": changingFirst(Strings.title),
            "untitle": changingFirst(Strings.lower),
            "initials": Function(.text) { call in
                let words = call.text(0).split { Strings.isSpace(UnicodeScalar($0)) }
                return .text(words.compactMap(\.first))
            },
            "swapcase": Function(.text) { call in
                .text(
                    Strings.map(call.text(0)) { scalar in
                        scalar.properties.isUppercase
                            ? Strings.lower(scalar) : Strings.upper(scalar)
                    })
            },
            "wrap": Function(.int, .text) { call in
                .text(
                    try wrap(
                        call.text(1), Int(call.integer(0)), [0x0a], cutsWords: false, call.meter))
            },
            "wrapWith": Function(.int, .text, .text) { call in
                .text(
                    try wrap(
                        call.text(2), Int(call.integer(0)), call.text(1), cutsWords: true,
                        call.meter))
            },
        ]
    }
}
