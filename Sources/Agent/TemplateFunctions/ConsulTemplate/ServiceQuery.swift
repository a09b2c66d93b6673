import MartletGoTemplate
import MartletTextDecoding

/// The parsed argument of `service "tag.name@datacenter~near|states"`.
public struct ServiceQuery {
    /// The service's name.
    public let name: String
    /// The required tag; empty for any.
    public let tag: String
    /// The datacenter; empty for the local one.
    let datacenter: String
    /// The node whose instances are listed first; nil for no preference.
    let near: String?
    /// The accepted health states; nil for all.
    public let states: Set<ServiceInstance.Status>?

    init(_ written: String) throws(Failure) {
        var rest = written[...]
        /// Removes and returns the part after a separator.
        func take(behind sign: Character) -> String? {
            guard let place = rest.firstIndex(of: sign) else { return nil }
            defer { rest = rest[..<place] }
            return String(rest[rest.index(after: place)...])
        }
        states = try Self.states(take(behind: "|") ?? "", of: written)
        near = take(behind: "~")
        datacenter = take(behind: "@") ?? ""
        let dot = rest.lastIndex(of: ".")
        name = String(dot.map { rest[rest.index(after: $0)...] } ?? rest)
        tag = String(dot.map { rest[..<$0] } ?? "")
        let isRight =
            !name.isEmpty && Self.isWord(name, with: "-_") && Self.isWord(tag, with: "-_.:=")
            && Self.isWord(datacenter, with: "-_.") && Self.isWord(near ?? "", with: "-_.")
        guard isRight else {
            throw Failure(
                "\(Quoting.quote(written)) is not a valid service query; write name, tag.name or name|states, "
                    + "with letters, digits, - and _ in the name")
        }
    }

    private static func isWord(_ text: String, with others: String) -> Bool {
        text.unicodeScalars.allSatisfy { scalar in
            let isAlphanumeric: Bool = scalar.isASCII && (scalar.isLetter || scalar.isDigit)
            return isAlphanumeric || others.unicodeScalars.contains(scalar)
        }
    }

    private static func states(
        _ written: String, of query: String
    ) throws(Failure) -> Set<ServiceInstance.Status>? {
        let names = written.split(separator: ",").map { $0.filter { $0 != " " } }
        guard !names.isEmpty else { return [.passing] }
        var states: Set<ServiceInstance.Status> = []
        var isAny = false
        for name in names {
            if let state = ServiceInstance.Status(rawValue: name) {
                states.insert(state)
            } else if name == "any" {
                isAny = true
            } else {
                let known = ServiceInstance.Status.allCases.map(\.rawValue).joined(separator: ", ")
                throw Failure(
                    "\(Quoting.quote(query)) has the unknown state \(Quoting.quote(name)); use "
                        + "any, \(public: known)")
            }
        }
        return isAny ? nil : states
    }

    /// Whether an instance with these tags and this state is part of the result.
    public func matches(tags: [String], status: ServiceInstance.Status) -> Bool {
        let hasTag = tag.isEmpty || tags.contains { $0.lowercased() == tag.lowercased() }
        return hasTag && states?.contains(status) ?? true
    }
}
