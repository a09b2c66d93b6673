@testable import AgentCore

extension FileNode {
    /// A compact JSON-like form, without line numbers or quotes around names.
    var brief: String {
        switch value {
        case .empty: "null"
        case .text(let text): "\"\(text)\""
        case .list(let elements): "[\(elements.map(\.brief).joined(separator: ","))]"
        case .object(let members):
            "{\(members.map { "\($0.name):\($0.node.brief)" }.joined(separator: ","))}"
        }
    }
}
