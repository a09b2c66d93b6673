/// A set of characters.
struct CharacterClass: Sendable {
    enum Item: Sendable {
        case range(ClosedRange<UInt32>)
        /// Unicode general categories.
        case categories([Unicode.GeneralCategory])
        case other(CharacterClass)
    }

    var items: [Item] = []
    var isNegated = false
    /// Whether matching is case-insensitive.
    var ignoresCase = false

    init(_ items: [Item], isNegated: Bool = false, ignoresCase: Bool = false) {
        self.items = items
        self.isNegated = isNegated
        self.ignoresCase = ignoresCase
    }

    init(_ ranges: ClosedRange<UnicodeScalar>..., isNegated: Bool = false) {
        self.init(
            ranges.map { .range($0.lowerBound.value...$0.upperBound.value) }, isNegated: isNegated)
    }

    func contains(_ scalar: UnicodeScalar) -> Bool {
        var isThere = has(scalar)
        if !isThere, ignoresCase {
            let small = Self.folded(scalar)
            isThere =
                has(small) || has(scalar.upper) || has(scalar.lower)
                || items.contains { item in
                    guard case .range(let range) = item, range.count == 1,
                        let only = UnicodeScalar(range.lowerBound)
                    else { return false }
                    return Self.folded(only) == small
                }
        }
        return isThere != isNegated
    }

    /// Folds case, which also maps the Kelvin sign to `k`.
    private static func folded(_ scalar: UnicodeScalar) -> UnicodeScalar {
        scalar.upper.lower
    }

    private func has(_ scalar: UnicodeScalar) -> Bool {
        items.contains { item in
            switch item {
            case .range(let range): range.contains(scalar.value)
            case .categories(let some): some.contains(scalar.properties.generalCategory)
            case .other(let other): other.contains(scalar)
            }
        }
    }

    /// The general categories by name. As in Go, unassigned code points belong to none.
    private static let categories: [(category: Unicode.GeneralCategory, name: String)] = [
        (.uppercaseLetter, "Lu"), (.lowercaseLetter, "Ll"), (.titlecaseLetter, "Lt"),
        (.modifierLetter, "Lm"), (.otherLetter, "Lo"), (.nonspacingMark, "Mn"),
        (.spacingMark, "Mc"), (.enclosingMark, "Me"), (.decimalNumber, "Nd"),
        (.letterNumber, "Nl"), (.otherNumber, "No"), (.connectorPunctuation, "Pc"),
        (.dashPunctuation, "Pd"), (.openPunctuation, "Ps"), (.closePunctuation, "Pe"),
        (.initialPunctuation, "Pi"), (.finalPunctuation, "Pf"), (.otherPunctuation, "Po"),
        (.mathSymbol, "Sm"), (.currencySymbol, "Sc"), (.modifierSymbol, "Sk"),
        (.otherSymbol, "So"), (.spaceSeparator, "Zs"), (.lineSeparator, "Zl"),
        (.paragraphSeparator, "Zp"), (.control, "Cc"), (.format, "Cf"), (.surrogate, "Cs"),
        (.privateUse, "Co"),
    ]

    /// The categories for a name such as `L` or `Lu`; empty for an unknown name.
    static func categories(_ name: String) -> [Unicode.GeneralCategory] {
        name.isEmpty ? [] : categories.filter { $0.name.hasPrefix(name) }.map(\.category)
    }

    /// The Perl classes `\d`, `\s` and `\w`. The upper-case form is the complement.
    static func escaped(_ character: UnicodeScalar) -> CharacterClass? {
        switch character {
        case "d": CharacterClass("0"..."9")
        case "D": CharacterClass("0"..."9", isNegated: true)
        case "s": CharacterClass("\t"..."\n", "\u{0c}"..."\r", " "..." ")
        case "S": CharacterClass("\t"..."\n", "\u{0c}"..."\r", " "..." ", isNegated: true)
        case "w": word
        case "W": CharacterClass(word.items, isNegated: true)
        default: nil
        }
    }

    static let word = CharacterClass("0"..."9", "A"..."Z", "_"..."_", "a"..."z")

    /// The POSIX classes, as in `[[:alpha:]]`.
    static func named(_ name: String) -> CharacterClass? {
        switch name {
        case "alnum": CharacterClass("0"..."9", "A"..."Z", "a"..."z")
        case "alpha": CharacterClass("A"..."Z", "a"..."z")
        case "ascii": CharacterClass("\0"..."\u{7f}")
        case "blank": CharacterClass("\t"..."\t", " "..." ")
        case "cntrl": CharacterClass("\0"..."\u{1f}", "\u{7f}"..."\u{7f}")
        case "digit": CharacterClass("0"..."9")
        case "graph": CharacterClass("!"..."~")
        case "lower": CharacterClass("a"..."z")
        case "print": CharacterClass(" "..."~")
        case "punct": CharacterClass("!"..."/", ":"..."@", "["..."`", "{"..."~")
        case "space": CharacterClass("\t"..."\r", " "..." ")
        case "upper": CharacterClass("A"..."Z")
        case "word": word
        case "xdigit": CharacterClass("0"..."9", "A"..."F", "a"..."f")
        default: nil
        }
    }
}

/// A character class with a precomputed bitmap for ASCII.
struct CompiledClass: Sendable {
    private let set: CharacterClass
    private var low: UInt64 = 0
    private var high: UInt64 = 0

    /// A class of one character, which is the most common case.
    init(only scalar: UnicodeScalar) {
        set = CharacterClass([.range(scalar.value...scalar.value)])
        if scalar.value < 64 {
            low = 1 << UInt64(scalar.value)
        } else if scalar.isASCII {
            high = 1 << UInt64(scalar.value - 64)
        }
    }

    init(_ set: CharacterClass) {
        self.set = set
        for bit in 0..<64 {
            if set.contains(UnicodeScalar(UInt8(bit))) { low |= 1 << UInt64(bit) }
            if set.contains(UnicodeScalar(UInt8(bit + 64))) { high |= 1 << UInt64(bit) }
        }
    }

    func contains(_ scalar: UnicodeScalar) -> Bool {
        guard scalar.isASCII else { return set.contains(scalar) }
        return (scalar.value < 64 ? low : high) >> UInt64(scalar.value & 63) & 1 == 1
    }
}
