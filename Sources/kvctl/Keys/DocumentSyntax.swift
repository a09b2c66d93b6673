import MartletConfigDocuments
import MartletSettings
import MartletValidation

/// Checks the syntax of an edited value, whichever validation rule applies to it.
enum DocumentSyntax {
    /// Describes a blank document, or malformed JSON, YAML or TOML. The key's name or its old value shows
    /// the format. It names only a position, because the document may be secret.
    static func fault(in value: [UInt8], of key: String, replacing old: [UInt8]) -> String? {
        let wasJSON: Bool =
            old.first.map("{[".utf8.contains) == true && fault(in: old, as: .json) == nil
        guard let format = DocumentFormat(fileName: key.rawBytes) ?? (wasJSON ? .json : nil) else {
            return nil
        }
        guard !value.allSatisfy(" \r\n".utf8.contains) else { return "empty" }
        guard let fault = fault(in: value, as: format) else { return nil }
        // A framework's dialect can allow more, such as comments in appsettings.json.
        let name = String(key.split(separator: "/").last ?? "")
        guard (try? DocumentReader.read(value, as: format, named: name)) == nil else { return nil }
        return "malformed \(format.rawValue.uppercased()), at line \(fault.position.line)"
    }

    private static func fault(in value: [UInt8], as format: DocumentFormat) -> InvalidValueError? {
        switch format {
        case .json, .yaml:
            (try? ValidationRule(Array(format.rawValue.utf8)))?.check(value)
        case .toml: ValidationRule.checkTOML(value)
        case .properties, .env: nil
        }
    }
}
