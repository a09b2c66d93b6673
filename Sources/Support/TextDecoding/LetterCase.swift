extension UnicodeScalar {
    /// The lower-case mapping of Go's `unicode.ToLower`, which is always a single character.
    package var lower: UnicodeScalar {
        // U+0130 is the only letter whose full lower-case mapping has two characters.
        if self == "\u{130}" { return "i" }
        return Self.only(properties.lowercaseMapping, or: self)
    }

    /// The single-character upper-case mapping.
    package var upper: UnicodeScalar {
        // Some Greek letters have a single-character mapping only for title case.
        Self.only(properties.uppercaseMapping, or: title)
    }

    /// The single-character title-case mapping.
    package var title: UnicodeScalar { Self.only(properties.titlecaseMapping, or: self) }

    private static func only(_ text: String, or scalar: UnicodeScalar) -> UnicodeScalar {
        let scalars = text.unicodeScalars
        return scalars.count == 1 ? scalars.first ?? scalar : scalar
    }
}
