import MartletConfigDocuments
import MartletYAMLParsing

/// The value of one setting is also in another, through a reference or an alias.
struct ValueCopy: Equatable, Sendable {
    let source: String
    let target: String
    /// Whether both are variables of a `.env` file.
    var isVariable: Bool = false

    func within(_ path: String) -> ValueCopy {
        ValueCopy(source: "\(path).\(source)", target: "\(path).\(target)", isVariable: isVariable)
    }

    private var reversed: ValueCopy {
        ValueCopy(source: target, target: source, isVariable: isVariable)
    }

    /// After `A=${B}`, either variable reveals the other.
    static func references(in sections: [DocumentSection]) -> [ValueCopy] {
        sections.flatMap(\.references).flatMap { reference in
            let copy = ValueCopy(
                source: reference.source, target: reference.target, isVariable: true)
            return reference.isWholeValue ? [copy, copy.reversed] : [copy]
        }
    }

    /// The settings of a valid YAML text that share a scalar, through aliases or merge keys.
    static func aliases(in text: [UInt8]) -> [ValueCopy] {
        guard text.contains(UInt8(ascii: "&")), text.contains(UInt8(ascii: "*")) else { return [] }
        var copies: [ValueCopy] = []
        var firstUses: [Int: (name: String, setting: String)] = [:]
        // The provider reads a list as one setting.
        func visit(_ node: YAMLNode, _ name: String, list: String?) {
            switch node.content {
            case .scalar:
                guard let first = firstUses[node.serialNumber] else {
                    firstUses[node.serialNumber] = (name, list ?? name)
                    return
                }
                let copy = ValueCopy(source: first.name, target: name)
                copies += [copy, copy.reversed]
                copies += [first.setting, list ?? name].map { ValueCopy(source: name, target: $0) }
            case .sequence(let elements):
                for (index, element) in elements.enumerated() {
                    visit(element, "\(name)[\(index)]", list: list ?? name)
                }
            case .mapping(let entries):
                for entry in entries {
                    visit(entry.value, "\(name).\(entry.key.text ?? "")", list: list)
                }
            }
        }
        var reader = YAMLTreeReader(text, maxDepth: DocumentReader.maxDepth)
        while let root = try? reader.nextDocument() { visit(root, "", list: nil) }
        return copies
    }
}
