/// An error in a definition file, with its location. It does not affect other definitions or files.
package struct DefinitionError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The file, or the key in the store.
    package var file: String
    /// The 1-based line; nil if the error concerns the whole file.
    package var line: Int?
    package var cause: String
    /// How to fix the error; empty if the cause makes that obvious.
    package var remedy: String
    /// Whether the definition is valid, but was rejected because it requires trust.
    package var requiresTrust = false
    /// Whether it only reports a setting or file that has no effect.
    package private(set) var isWarning = false

    /// Creates an error for a line, or for the whole file.
    package init(file: String = "", line: Int? = nil, cause: String, remedy: String = "") {
        self.file = file
        self.line = line
        self.cause = cause
        self.remedy = remedy
    }

    /// Reports a setting or file that has no effect.
    static func warning(
        file: String = "", line: Int? = nil, cause: String, remedy: String = ""
    ) -> DefinitionError {
        var warning = DefinitionError(file: file, line: line, cause: cause, remedy: remedy)
        warning.isWarning = true
        return warning
    }

    /// The error as `FILE:LINE: CAUSE; REMEDY`.
    package var description: String {
        let place = file + (line.map { ":\($0)" } ?? "")
        let problem: String = place.isEmpty ? cause : "\(place): \(cause)"
        return remedy.isEmpty ? problem : "\(problem); \(remedy)"
    }
}
