import MartletTextDecoding

/// The layout of service instance keys in the store.
public struct InstanceKeys: Hashable, Sendable {
    /// The path component under which instances that are out of service are stored.
    static let outOfService = ".critical"

    /// The common prefix of all keys, with a trailing slash.
    public let prefix: String

    /// Creates a layout under a prefix, whose trailing slash is optional.
    public init(prefix folder: String = "/services/") {
        prefix = folder.isEmpty || folder.hasSuffix("/") ? folder : folder + "/"
    }

    /// The key of an instance, which depends on whether it is in service.
    public func key(service: String, id: String, isInService: Bool) -> String {
        prefix + (isInService ? "" : Self.outOfService + "/") + service + "/" + id
    }

    /// The key that an instance has in its current status.
    package func key(of instance: ServiceInstance) -> String {
        key(service: instance.service, id: instance.id, isInService: instance.status.isInService)
    }

    /// The key prefix of a service's instances that are in service.
    public func servicePrefix(of service: String) -> String { "\(prefix)\(service)/" }

    /// The key prefix of a service's instances that are out of service.
    public func outOfServicePrefix(of service: String) -> String {
        "\(outOfServicePrefix)\(service)/"
    }

    /// The key prefix of all instances that are out of service.
    package var outOfServicePrefix: String { "\(prefix)\(Self.outOfService)/" }

    /// The parts of an instance's key.
    package struct Place: Hashable, Sendable {
        @ExactText package var service: String
        @ExactText package var id: String
        package let isInService: Bool
    }

    /// Parses a key; nil if it is not an instance's key.
    package func place(of key: String) -> Place? {
        guard let path = key.suffix(after: prefix) else { return nil }
        let outside: String? = path.suffix(after: Self.outOfService + "/")
        let rest: String.UTF8View = (outside ?? path).utf8
        guard let slash = rest.firstIndex(of: UInt8(ascii: "/")) else { return nil }
        let id: Substring.UTF8View = rest[slash...].dropFirst()
        guard slash != rest.startIndex, !id.isEmpty else { return nil }
        return Place(
            service: String(untrusted: rest[..<slash]), id: String(untrusted: id),
            isInService: outside == nil)
    }

    /// The prefix of the nodes' records. It has no further slash, so readers of instances skip them.
    package var nodesPrefix: String { prefix + ".node:" }

    /// Explains why a string is not a valid service name or instance ID; nil if it is valid.
    public static func fault(inName name: String) -> String? {
        if name.isEmpty { return "it is empty" }
        if name.utf8.contains(UInt8(ascii: "/")) {
            return "it contains a slash, which separates the parts of a key"
        }
        if name.utf8.first == UInt8(ascii: ".") { return "it begins with a dot" }
        if name.unicodeScalars.contains(where: { $0.value < 0x21 || $0.value == 0x7f }) {
            return "it contains a space or a control character"
        }
        return nil
    }
}
