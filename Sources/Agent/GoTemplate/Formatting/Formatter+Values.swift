import MartletTextDecoding

extension Formatter {
    /// Writes a top-level value.
    mutating func write(_ value: Value, verb: UnicodeScalar) {
        guard let type = value.type else {
            return verb == "v" || verb == "T" ? pad("<nil>") : writeBadVerb(value, verb)
        }
        switch verb {
        case "T": writeText(Array("\(type)".utf8))
        case "p", "w": writeBadVerb(value, verb)
        default: write(value, verb: verb, depth: 0)
        }
    }

    /// Writes Go's `%!verb(type=value)` marker for a verb that does not apply to the value.
    private mutating func writeBadVerb(_ value: Value, _ verb: UnicodeScalar) {
        isWritingBadVerb = true
        defer { isWritingBadVerb = false }
        out.append("%!\(verb)(")
        if let type = value.type {
            out.append("\(type)=")
            write(value, verb: "v", depth: 0)
        } else {
            out.append("<nil>")
        }
        out.append(")")
    }

    /// Writes a value at a nesting depth.
    mutating func write(_ value: Value, verb: UnicodeScalar, depth: Int) {
        // Stop at the limit: a value with heavily shared elements would take exponential time even
        // without output.
        guard !out.isFull else { return }
        switch value {
        case .null:
            out.append(flags.sharpV ? "interface {}(nil)" : "<nil>")
        case .bool(let isTrue):
            if verb == "t" || verb == "v" {
                pad(isTrue ? "true" : "false")
            } else {
                writeBadVerb(value, verb)
            }
        case .integer(let number, _):
            writeInteger(number.magnitude, isNegative: number < 0, value, verb)
        case .unsigned(let number, _):
            if verb == "v", flags.sharpV {
                flags.sharp = true
                defer { flags.sharp = false }
                writeDigits(number, isNegative: false, radix: 16, verb: "v")
            } else {
                writeInteger(number, isNegative: false, value, verb)
            }
        case .float(let number): writeFloat(number, verb)
        case .text(let text): writeText(text, value, verb)
        case .list(let list):
            writeGroup(
                "[", "]", type: value.typeName, list.elements, depth: depth
            ) { formatter, element in
                formatter.write(element, verb: verb, depth: depth + 1)
            }
        case .map(let map):
            writeGroup(
                "map[", "]", type: value.typeName, map.entries, depth: depth
            ) { formatter, entry in
                formatter.write(entry.key.value, verb: verb, depth: depth + 1)
                formatter.out.append(":")
                formatter.write(entry.value, verb: verb, depth: depth + 1)
            }
        case .object(let object): write(object, value, verb: verb, depth: depth)
        case .sequence, .function: out.append("(\(value.typeName))")
        }
    }

    private mutating func writeGroup<Element>(
        _ start: String, _ end: String, type: String, _ elements: [Element], depth: Int,
        _ write: (inout Formatter, Element) -> Void
    ) {
        out.append(flags.sharpV ? type + "{" : start)
        for (offset, element) in elements.enumerated() {
            if out.isFull { return }
            if offset > 0 { out.append(flags.sharpV ? ", " : " ") }
            write(&self, element)
        }
        out.append(flags.sharpV ? "}" : end)
    }

    private mutating func write(
        _ object: any Object, _ value: Value, verb: UnicodeScalar, depth: Int
    ) {
        if let text = object.text, !isWritingBadVerb, !flags.sharpV,
            ["v", "s", "x", "X", "q"].contains(verb)
        {
            return writeText(Array(text.utf8), .string(text), verb)
        }
        if let number = object.number { return write(number, verb: verb, depth: depth) }
        var name = object.typeName
        if name.hasPrefix("*") {
            name.removeFirst()
            if depth == 0 { out.append("&") }
        }
        out.append(flags.sharpV ? "\(name){" : "{")
        for (offset, field) in object.fields.enumerated() {
            if offset > 0 { out.append(flags.sharpV ? ", " : " ") }
            if flags.plusV || flags.sharpV { out.append("\(field.name):") }
            write(field.value, verb: verb, depth: depth + 1)
        }
        out.append("}")
    }

    // MARK: - Strings

    /// Pads to the width, which is measured in characters.
    private mutating func pad(_ text: some Collection<UInt8>) {
        guard let width = flags.width, width > 0 else { return out.append(text) }
        let room = width - Characters(Array(text)).reduce(0) { count, _ in count + 1 }
        if !flags.minus { fill(room) }
        out.append(text)
        if flags.minus { fill(room) }
    }

    private mutating func pad(_ text: String) { pad(text.utf8) }

    private mutating func fill(_ count: Int) {
        let isZero = flags.zero && !flags.minus
        out.append(repeating: isZero ? UInt8(ascii: "0") : 0x20, count: count)
    }

    /// Ignores the `0` flag, because number formatting has already added its zeros.
    private mutating func padWithSpaces(_ text: some Collection<UInt8>) {
        let isZero = flags.zero
        flags.zero = false
        pad(text)
        flags.zero = isZero
    }

    private func truncated(_ text: [UInt8]) -> [UInt8] {
        guard let precision = flags.precision else { return text }
        var characters = Characters(text)
        for _ in 0..<precision where characters.next() == nil { return text }
        return Array(text[..<characters.offset])
    }

    private mutating func writeText(_ text: [UInt8]) { pad(truncated(text)) }

    private mutating func writeText(_ text: [UInt8], _ value: Value, _ verb: UnicodeScalar) {
        switch verb {
        case "v" where flags.sharpV: writeQuoted(text)
        case "v", "s": writeText(text)
        case "q": writeQuoted(text)
        case "x", "X": writeHexadecimal(text, isUpper: verb == "X")
        default: writeBadVerb(value, verb)
        }
    }

    private mutating func writeQuoted(_ text: [UInt8]) {
        let text = truncated(text)
        let canStandInBackquotes = !Characters(text).contains { character in
            character.isInvalid || character.scalar == "\u{feff}" || character.scalar == "`"
                || (character.scalar.value < 0x20 && character.scalar != "\t")
                || character.scalar.value == 0x7f
        }
        if flags.sharp, canStandInBackquotes {
            pad([UInt8(ascii: "`")] + text + [UInt8(ascii: "`")])
        } else {
            pad(Quoting.quote(text, isASCII: flags.plus))
        }
    }

    private mutating func writeHexadecimal(_ text: [UInt8], isUpper: Bool) {
        let prefix = isUpper ? "0X" : "0x"
        let bytes = text.prefix(flags.precision ?? text.count)
        var written: [UInt8] = []
        for (offset, byte) in bytes.enumerated() {
            if offset > 0, flags.space { written.append(0x20) }
            if flags.sharp, offset == 0 || flags.space { written += prefix.utf8 }
            written += String(byte, radix: 16, digits: 2, uppercase: isUpper).utf8
        }
        pad(written)
    }

    // MARK: - Numbers

    private mutating func writeInteger(
        _ magnitude: UInt64, isNegative: Bool, _ value: Value, _ verb: UnicodeScalar
    ) {
        let number = isNegative ? UInt64.max - magnitude + 1 : magnitude
        let scalar =
            number <= 0x10ffff ? UnicodeScalar(UInt32(number)) ?? "\u{fffd}" : "\u{fffd}"
        switch verb {
        case "v", "d": writeDigits(magnitude, isNegative: isNegative, radix: 10, verb: verb)
        case "b": writeDigits(magnitude, isNegative: isNegative, radix: 2, verb: verb)
        case "o", "O": writeDigits(magnitude, isNegative: isNegative, radix: 8, verb: verb)
        case "x", "X": writeDigits(magnitude, isNegative: isNegative, radix: 16, verb: verb)
        case "c": pad(String(scalar))
        case "q": pad(Quoting.quote(scalar, isASCII: flags.plus))
        case "U": writeUnicode(number, scalar)
        default: writeBadVerb(value, verb)
        }
    }

    private mutating func writeDigits(
        _ magnitude: UInt64, isNegative: Bool, radix: Int, verb: UnicodeScalar
    ) {
        var least = 0
        if let precision = flags.precision {
            least = precision
            // As in Go, zero with a precision of 0 prints no digits.
            if precision == 0, magnitude == 0 { return padWithSpaces([]) }
        } else if flags.zero, !flags.minus, let width = flags.width {
            least = width - (isNegative || flags.plus || flags.space ? 1 : 0)
        }
        var text = String(magnitude, radix: radix, digits: least, uppercase: verb == "X")
        if flags.sharp {
            switch radix {
            case 2: text = "0b" + text
            case 8 where !text.hasPrefix("0"): text = "0" + text
            case 16: text = (verb == "X" ? "0X" : "0x") + text
            default: break
            }
        }
        if verb == "O" { text = "0o" + text }
        let sign: String =
            if isNegative {
                "-"
            } else if flags.plus {
                "+"
            } else if flags.space {
                " "
            } else {
                ""
            }
        padWithSpaces((sign + text).utf8)
    }

    private mutating func writeUnicode(_ number: UInt64, _ scalar: UnicodeScalar) {
        let least = max(4, flags.precision ?? 4)
        var text = "U+" + String(number, radix: 16, digits: least, uppercase: true)
        if flags.sharp, number <= 0x10ffff, scalar.isPrintable { text += " '\(scalar)'" }
        padWithSpaces(text.utf8)
    }

    private mutating func writeFloat(_ number: Double, _ verb: UnicodeScalar) {
        let text: String
        switch verb {
        case "v": text = FloatText.text(number, precision: flags.precision)
        case "b", "g", "G", "x", "X":
            text = FloatText.text(number, shape: verb, precision: flags.precision)
        case "f", "F", "e", "E":
            text = FloatText.text(
                number, shape: verb == "F" ? "f" : verb, precision: flags.precision ?? 6)
        default: return writeBadVerb(.float(number), verb)
        }
        var digits = Array(text.utf8)
        var sign = UInt8(ascii: "+")
        if let first = digits.first, first == UInt8(ascii: "-") || first == sign {
            sign = digits.removeFirst()
        }
        if flags.space, !flags.plus, sign == UInt8(ascii: "+") { sign = 0x20 }
        let isSigned = flags.plus || sign != UInt8(ascii: "+")
        guard number.isFinite else {
            let showsSign = isSigned || number.isInfinite
            return padWithSpaces((showsSign ? [sign] : []) + digits)
        }
        if flags.sharp, verb != "b" { digits = Self.withPoint(digits, verb, flags.precision) }
        if isSigned, flags.zero, !flags.minus, let width = flags.width, width > digits.count + 1 {
            out.append(byte: sign)
            return out.append(
                repeatElement(UInt8(ascii: "0"), count: width - digits.count - 1) + digits)
        }
        pad((isSigned ? [sign] : []) + digits)
    }

    /// `%#g` keeps the decimal point and trailing zeros.
    private static func withPoint(
        _ text: [UInt8], _ verb: UnicodeScalar, _ precision: Int?
    ) -> [UInt8] {
        let ends = verb == "x" || verb == "X" ? "pP" : "eE"
        let end = text.firstIndex { ends.utf8.contains($0) } ?? text.count
        var number = Array(text[..<end])
        var missing = ["v", "g", "G", "x"].contains(verb) ? precision ?? 6 : 0
        missing -= number.filter { $0 != UInt8(ascii: ".") }.drop { $0 == UInt8(ascii: "0") }.count
        if !number.contains(UInt8(ascii: ".")) {
            if number == [UInt8(ascii: "0")] { missing -= 1 }
            number.append(UInt8(ascii: "."))
        }
        number += repeatElement(UInt8(ascii: "0"), count: max(0, missing))
        number += text[end...]
        return number
    }
}
