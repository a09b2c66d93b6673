import MartletConfigDocuments
import MartletYAMLParsing

/// Validates YAML: one or more documents in which every alias has an anchor and no mapping has a
/// duplicate key.
enum YAMLText {
    static func check(_ value: [UInt8]) -> InvalidValueError? {
        let text: [UInt8]
        do { text = try DocumentText.decode(value) } catch { return InvalidValueError(error) }
        if let fault = noBreakSpace(in: text) { return InvalidValueError(fault) }
        var reader = YAMLTreeReader(text, maxDepth: ValidationLimits.valueDepth, mode: .validate)
        do throws(YAMLError) {
            while try reader.nextDocument() != nil {}
            return nil
        } catch {
            return InvalidValueError(
                position: TextPosition(line: error.line, column: error.column),
                reason: reason(for: error)
            )
        }
    }

    /// The programs that read the value refuse these too. Finding one needs the document's tree.
    private static func noBreakSpace(in text: [UInt8]) -> DocumentError? {
        guard text.contains(0xa0), text.contains("\u{a0}".utf8) else { return nil }
        do {
            _ = try DocumentReader.yamlDocuments(text, maxNodes: ValidationLimits.nodes)
            return nil
        } catch {
            return error == .noBreakSpace(line: error.line) ? error : nil
        }
    }

    private static func reason(for error: YAMLError) -> String {
        switch error.kind {
        case .syntax(let problem, isTabIndented: true):
            "invalid YAML: \(problem); the line begins with a tab, so indent it with spaces"
        case .encoding(let problem), .syntax(let problem, _):
            "invalid YAML: \(problem)\(remedy(for: problem))"
        case .undefinedAlias(let name):
            "the alias *\(name) has no anchor; define &\(name) before it"
        case .duplicateKey(let key):
            "duplicate key \(MessageText.quoted(key.utf8)) in this mapping; remove one of them"
        case .tooDeep, .aliasNotAllowed, .tooManyNodes, .excessiveAliasing, .secondDocument:
            error.summary
        }
    }

    // MARK: - Remedies

    /// The remedies for libyaml's errors, matched by a fragment of its message.
    private static let remedies: [(words: String, remedy: String)] = [
        ("mapping values", "put quotes around strings that contain a colon and a space"),
        ("expected ':'", "put a colon and a space after the key"),
        ("expected key", "indent the entries of a mapping equally"),
        ("expected '-'", "indent the items of a sequence equally"),
        ("expected ','", "a comma or a bracket is missing"),
        ("start any token", "put quotes around strings that begin with @, % or `"),
        ("unexpected end", "a quotation mark is missing"),
    ]

    private static func remedy(for problem: String) -> String {
        let remedy = remedies.first { problem.contains($0.words) }
        return remedy.map { "; \($0.remedy)" } ?? ""
    }
}
