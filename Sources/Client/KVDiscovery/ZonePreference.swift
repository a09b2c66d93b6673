import MartletSettings

/// Prefers the instances in one zone, usually the caller's own, and falls back to all others.
public struct ZonePreference: Hashable, Sendable {
    /// A name that is not a valid zone.
    public struct InvalidZone: Error, Equatable, Sendable, CustomStringConvertible {
        /// The rejected name.
        public let name: String
        /// The cause and the remedy, in one line.
        public var description: String {
            "\(name.debugDescription) is not a valid zone; \(ZoneName.remedy)"
        }
    }

    /// The preferred zone. Names are case-sensitive.
    public let zone: String

    /// Creates a preference for a zone, whose name has the syntax of a Kubernetes label value.
    public init(_ zone: String) throws(InvalidZone) {
        guard ZoneName.isValid(zone) else { throw InvalidZone(name: zone) }
        self.zone = zone
    }

    /// Whether an instance is in the zone, in service, and has a weight above zero.
    public func prefers(_ instance: ServiceInstance) -> Bool {
        instance.zone == zone && instance.currentWeight > 0
    }

    /// The preferred instances, or all of them if none is preferred.
    public func select(from instances: [ServiceInstance]) -> [ServiceInstance] {
        let preferred: [ServiceInstance] = instances.filter(prefers)
        return preferred.isEmpty ? instances : preferred
    }
}
