import MartletTextDecoding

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
        let text: [UInt8]
        do { text = try TextEncoding.utf8.decode(bytes) } catch {
            throw YAMLFileError(line: error.line, cause: error.cause, remedy: error.remedy)
        }
        func explained(_ error: YAMLError) -> YAMLFileError {
            NoBreakSpaces.line(causing: error, in: text).map(noBreakSpace)
                ?? fault(error, secondDocumentRemedy)
        }
        var reader = YAMLTreeReader(text, maxDepth: maxDepth, mode: mode)
        let root: YAMLNode?
        do { root = try reader.nextDocument() } catch { throw explained(error) }
        guard let root else { return nil }
        if text.contains(0xa0), let line = NoBreakSpaces.line(in: root) {
            throw noBreakSpace(line: line)
        }
        let value = try convert(root)
        do { try reader.expectEndOfText() } catch { throw explained(error) }
        return value
    }

    private static func noBreakSpace(line: Int) -> YAMLFileError {
        YAMLFileError(line: line, cause: NoBreakSpaces.cause, remedy: NoBreakSpaces.remedy)
    }

    private static func fault(_ error: YAMLError, _ secondDocumentRemedy: String) -> YAMLFileError {
        var cause = error.summary
        let remedy: String
        switch error.kind {
        case .encoding: remedy = "remove the character, or escape it in double quotes"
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
        case .tooManyNodes, .excessiveAliasing: remedy = "use fewer aliases"
        case .secondDocument: remedy = secondDocumentRemedy
        }
        return YAMLFileError(line: error.line, cause: cause, remedy: remedy)
    }
}
