import MartletTextDecoding

/// Formats values as Go's `fmt` does, for `print`, `println`, `printf` and template output. A verb
/// that does not apply to its value produces a `%!verb(…)` marker, never an error.
package struct Formatter {
    /// The flags, width and precision between a `%` and its verb.
    struct Flags {
        var plus = false
        var minus = false
        var sharp = false
        var space = false
        var zero = false
        /// `%+v` and `%#v`, which add field names and types.
        var plusV = false
        var sharpV = false
        var width: Int?
        var precision: Int?
    }

    /// Larger widths and precisions are treated as errors.
    static let maxWidth = 1_000_000
    /// The maximum size of a value that an error message quotes.
    static let maxMessageBytes = 1_000

    var out: BoundedBuffer
    var flags = Flags()
    /// Whether a bad-verb marker is being written, in which values are formatted with `%v`.
    var isWritingBadVerb = false

    /// Creates a formatter whose output stops one byte above `maxBytes`.
    package init(maxBytes: Int) { out = BoundedBuffer(maxBytes: maxBytes) }

    package var bytes: [UInt8] { out.bytes }

    /// The text that a template prints for a value. Pointers are dereferenced, so there is no
    /// leading `&`.
    package static func text(of value: Value, maxBytes: Int) -> [UInt8] {
        switch value {
        case .text(let text): return text
        case .null: return Array("<no value>".utf8)
        case .bool, .integer, .unsigned, .float, .list, .map, .sequence, .object, .function:
            var formatter = Formatter(maxBytes: maxBytes)
            formatter.write(value, verb: "v", depth: 1)
            return formatter.bytes
        }
    }

    /// Formats a value for an error message.
    package static func message(_ value: Value, verb: UnicodeScalar = "v") -> String {
        var formatter = Formatter(maxBytes: maxMessageBytes)
        formatter.write(value, verb: verb)
        return String(decoding: formatter.bytes, as: UTF8.self)
    }

    /// `print`: adds a space between two values unless one of them is a string.
    package mutating func print(_ values: [Value]) {
        var wasText = true
        for (offset, value) in values.enumerated() {
            var isText = false
            if case .text = value { isText = true }
            if offset > 0, !isText, !wasText { out.append(byte: 0x20) }
            write(value, verb: "v")
            wasText = isText
        }
    }

    /// `println`: adds a space between all values, and a newline.
    mutating func printLine(_ values: [Value]) {
        for (offset, value) in values.enumerated() {
            if offset > 0 { out.append(byte: 0x20) }
            write(value, verb: "v")
        }
        out.append(byte: 0x0a)
    }

    // MARK: - printf

    /// The cursor in a format string and its arguments.
    private struct Directive {
        let format: [UInt8]
        let arguments: [Value]
        var offset = 0
        var argument = 0
        /// Whether an explicit argument index was used, which disables the check for extra
        /// arguments.
        var isReordered = false
        var isValid = true
        /// Whether an argument index such as `[3]` directly precedes the cursor.
        var isAfterIndex = false

        var next: UInt8? { offset < format.count ? format[offset] : nil }

        /// Consumes a decimal number.
        mutating func takeNumber() -> Int? {
            var value: Int?
            while let digit = next, digit >= 0x30, digit <= 0x39 {
                // On overflow, Go skips the rest of the format and reports a missing verb.
                if let value, value > Formatter.maxWidth {
                    offset = format.count
                    return nil
                }
                value = (value ?? 0) * 10 + Int(digit - 0x30)
                offset += 1
            }
            return value
        }

        /// Consumes an index such as `[3]`, which selects the next argument.
        mutating func takeArgumentIndex() {
            isAfterIndex = false
            guard next == UInt8(ascii: "[") else { return }
            isReordered = true
            guard let end = format[offset...].firstIndex(of: UInt8(ascii: "]")) else {
                isValid = false
                offset += 1
                return
            }
            let digits = format[offset + 1..<end]
            offset = end + 1
            let isNumber = !digits.isEmpty && digits.allSatisfy { $0 >= 0x30 && $0 <= 0x39 }
            guard isNumber, let number = Int(String(decoding: digits, as: UTF8.self)) else {
                isValid = false
                return
            }
            isAfterIndex = true
            if number >= 1, number <= arguments.count {
                argument = number - 1
            } else {
                isValid = false
            }
        }

        /// Consumes a `*` and the argument that supplies its value.
        mutating func takeStar() -> Int? {
            offset += 1
            isAfterIndex = false
            guard argument < arguments.count else { return nil }
            defer { argument += 1 }
            let value: Int? =
                switch arguments[argument].plain {
                case .integer(let number, _): Int(number)
                case .unsigned(let number, _): Int(exactly: number)
                case .null, .bool, .float, .text, .list, .map, .sequence, .object, .function: nil
                }
            return value.flatMap { $0.magnitude <= UInt(Formatter.maxWidth) ? $0 : nil }
        }
    }

    /// Implements `printf`.
    package mutating func format(_ format: [UInt8], _ arguments: [Value]) {
        var directive = Directive(format: format, arguments: arguments)
        while directive.offset < format.count, !out.isFull {
            let end =
                format[directive.offset...].firstIndex(of: UInt8(ascii: "%")) ?? format.count
            out.append(format[directive.offset..<end])
            guard end < format.count else { break }
            directive.offset = end + 1
            directive.isValid = true
            flags = Flags()
            readFlags(&directive)
            readWidth(&directive)
            readPrecision(&directive)
            if !directive.isAfterIndex { directive.takeArgumentIndex() }
            writeArgument(&directive)
        }
        flags = Flags()
        if !directive.isReordered, directive.argument < arguments.count {
            writeExtra(arguments[directive.argument...])
        }
    }

    private mutating func readFlags(_ directive: inout Directive) {
        while let character = directive.next {
            switch character {
            case UInt8(ascii: "#"): flags.sharp = true
            case UInt8(ascii: "0"): flags.zero = true
            case UInt8(ascii: "+"): flags.plus = true
            case UInt8(ascii: "-"): flags.minus = true
            case UInt8(ascii: " "): flags.space = true
            default: return
            }
            directive.offset += 1
        }
    }

    private mutating func readWidth(_ directive: inout Directive) {
        directive.takeArgumentIndex()
        guard directive.next == UInt8(ascii: "*") else {
            flags.width = directive.takeNumber()
            if directive.isAfterIndex, flags.width != nil { directive.isValid = false }
            return
        }
        flags.width = directive.takeStar()
        guard let width = flags.width else { return out.append("%!(BADWIDTH)") }
        if width < 0 {
            flags.width = -width
            flags.minus = true
            flags.zero = false
        }
    }

    private mutating func readPrecision(_ directive: inout Directive) {
        guard directive.next == UInt8(ascii: "."), directive.offset + 1 < directive.format.count
        else { return }
        directive.offset += 1
        if directive.isAfterIndex { directive.isValid = false }
        directive.takeArgumentIndex()
        guard directive.next == UInt8(ascii: "*") else {
            flags.precision = directive.takeNumber() ?? 0
            return
        }
        flags.precision = directive.takeStar().flatMap { $0 < 0 ? nil : $0 }
        if flags.precision == nil { out.append("%!(BADPREC)") }
    }

    private mutating func writeArgument(_ directive: inout Directive) {
        guard directive.offset < directive.format.count else { return out.append("%!(NOVERB)") }
        let character = DecodedCharacter(directive.format, at: directive.offset)
        directive.offset += character.size
        let verb = character.scalar
        if verb == "%" {
            out.append(byte: UInt8(ascii: "%"))
        } else if !directive.isValid {
            out.append("%!\(verb)(BADINDEX)")
        } else if directive.argument >= directive.arguments.count {
            out.append("%!\(verb)(MISSING)")
        } else {
            if verb == "v" || verb == "w" {
                flags.sharpV = flags.sharp
                flags.plusV = flags.plus
                flags.sharp = false
                flags.plus = false
            }
            write(directive.arguments[directive.argument], verb: verb)
            directive.argument += 1
        }
    }

    private mutating func writeExtra(_ values: ArraySlice<Value>) {
        out.append("%!(EXTRA ")
        for (offset, value) in values.enumerated() {
            if offset > 0 { out.append(", ") }
            guard let type = value.type else {
                out.append("<nil>")
                continue
            }
            out.append("\(type)=")
            write(value, verb: "v")
        }
        out.append(")")
    }
}
