import MartletConfigDocuments

@testable import MartletAgentCore

extension DocumentNode {
    /// A compact JSON-like form, without line numbers or quotes around names.
    var brief: String {
        switch content {
        case .null: "null"
        case .text(let text): "\"\(text)\""
        case .list(let elements): "[\(elements.map(\.brief).joined(separator: ","))]"
        case .map(let members):
            "{\(members.map { "\($0.name):\($0.value.brief)" }.joined(separator: ","))}"
        }
    }
}
