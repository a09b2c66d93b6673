/// Bounds the runs of combining marks in untrusted text. `String` sorts such a run whenever it
/// compares or hashes, in quadratic time: one megabyte of accents takes minutes.
package enum CombiningMarks {
    private static let maxRun: Int = 100

    /// For error messages.
    package static let excess: String = "more than \(maxRun) combining marks in a row"

    package static func areExcessive(in text: String) -> Bool {
        guard text.utf8.count > 2 * maxRun else { return false }
        var run: Int = 0
        for scalar in text.unicodeScalars {
            run = isMark(scalar) ? run + 1 : 0
            if run > maxRun { return true }
        }
        return false
    }

    package static func areExcessive(in bytes: some Collection<UInt8>) -> Bool {
        areExcessive(in: String(decoding: bytes, as: UTF8.self))
    }

    /// The text without the marks beyond the bound.
    package static func truncated(_ text: String) -> String {
        guard areExcessive(in: text) else { return text }
        var run: Int = 0
        return String(
            text.unicodeScalars.filter { (scalar: Unicode.Scalar) -> Bool in
                run = isMark(scalar) ? run + 1 : 0
                return run <= maxRun
            })
    }

    private static func isMark(_ scalar: Unicode.Scalar) -> Bool {
        guard !scalar.isASCII else { return false }
        let category: Unicode.GeneralCategory = scalar.properties.generalCategory
        return category == .nonspacingMark || category == .spacingMark
    }
}
