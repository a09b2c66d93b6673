import KVDiscovery
import MartletTemplateFunctions

/// Identifies the `service` calls that select the same instances.
struct ServiceCall: Hashable, Sendable {
    /// As in `blue.web|passing,warning`: ASCII, in lower case and without a slash.
    let text: String

    /// The tag and the service.
    var title: String { String(text.prefix { $0 != "|" }) }
}

extension ServiceCall {
    init(_ query: ServiceQuery) {
        let name: String = query.tag.isEmpty ? query.name : "\(query.tag).\(query.name)"
        let states: [String] = query.states?.map(\.rawValue).sorted() ?? ["any"]
        text = name.lowercased() + "|" + states.joined(separator: ",")
    }
}

extension ServiceQuery {
    /// Otherwise it lists only instances in trouble, and an empty result is good news.
    var acceptsPassing: Bool { states?.contains(.passing) ?? true }

    func matches(_ instance: KVDiscovery.ServiceInstance) -> Bool {
        matches(tags: instance.tags, status: .init(instance.status))
    }
}
