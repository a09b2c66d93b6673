/// An error in a YAML settings file, with a remedy.
package struct YAMLFileError: Error, Equatable {
    /// The 1-based line; nil if the error concerns the whole file.
    package var line: Int?
    package var cause: String
    package var remedy: String

    /// Creates an error for a line, or for the whole file.
    package init(line: Int? = nil, cause: String, remedy: String) {
        self.line = line
        self.cause = cause
        self.remedy = remedy
    }
}
