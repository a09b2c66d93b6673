/// Reads a hand-written settings file, and adds a remedy to every error.
package enum YAMLFile {
    /// The nesting limit of settings files.
    package static let maxDepth: Int = 32

    /// Converts the file's only document; nil if it has none.
    ///
    /// `convert` runs before the rest of the file is checked: for a file in another format, its
    /// error is more helpful than libyaml's.
    package static func read<Value>(
        _ bytes: [UInt8], mode: YAMLTreeReader.Mode = .resolveAliases, secondDocumentRemedy: String,
        convert: (YAMLNode) throws(YAMLFileError) -> Value
    ) throws(YAMLFileError) -> Value? {
        var reader = YAMLTreeReader(withPlainSpaces(bytes), maxDepth: maxDepth, mode: mode)
        let root: YAMLNode?
        do { root = try reader.nextDocument() } catch { throw fault(error, secondDocumentRemedy) }
        guard let root else { return nil }
        let value = try convert(root)
        do { try reader.expectEndOfText() } catch { throw fault(error, secondDocumentRemedy) }
        return value
    }

    /// Text copied from web pages has no-break spaces, which YAML does not treat as white space.
    private static func withPlainSpaces(_ bytes: [UInt8]) -> [UInt8] {
        let noBreakSpace: [UInt8] = [0xc2, 0xa0]
        return bytes.contains(noBreakSpace[1]) ? bytes.replacing(noBreakSpace, with: [0x20]) : bytes
    }

    private static func fault(_ error: YAMLError, _ secondDocumentRemedy: String) -> YAMLFileError {
        var cause = error.summary
        let remedy: String
        switch error.kind {
        case .encoding:
            cause = "the file is not valid UTF-8 (\(cause))"
            remedy = "save the file as UTF-8"
        case .syntax(_, isTabIndented: true):
            cause = "the line begins with a tab"
            remedy = "indent with spaces, because YAML does not allow tabs"
        case .syntax:
            remedy =
                "write settings as `name: value`, all beginning in the same column, and put quotes "
                + "around values with special characters"
        case .undefinedAlias: remedy = "define the anchor, or put quotes around the value"
        case .aliasNotAllowed: remedy = "replace the alias with its value"
        case .duplicateKey: remedy = "remove one of them"
        case .tooDeep: remedy = "reduce the nesting"
        case .excessiveAliasing: remedy = "use fewer aliases"
        case .secondDocument: remedy = secondDocumentRemedy
        }
        return YAMLFileError(line: error.line, cause: cause, remedy: remedy)
    }
}
