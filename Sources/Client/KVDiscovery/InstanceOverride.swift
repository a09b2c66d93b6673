/// An operator's settings for one instance, which take precedence over its registration.
///
/// Overrides have keys of their own without a lease, so they survive re-registration.
public struct InstanceOverride: Hashable, Sendable {
    /// The largest weight, which is the limit of an SRV record.
    public static let maxWeight: Int = 65_535

    /// Why the instance is drained; nil if it is not. The reason may be empty.
    public var drainReason: String?
    /// Replaces the passing weight and caps the warning weight; nil keeps both.
    public var weight: Int?

    /// Creates an override. By default it changes nothing.
    public init(drainReason: String? = nil, weight: Int? = nil) {
        self.drainReason = drainReason
        self.weight = weight
    }

    /// Whether it changes nothing.
    public var isEmpty: Bool { drainReason == nil && weight == nil }
}

/// An override together with the registered values that it replaced.
///
/// It is stored with the instance, so a reader can undo an override that an outdated record or
/// cache file still reflects.
struct AppliedOverride: Hashable, Sendable {
    var override = InstanceOverride()
    var status: ServiceInstance.Status = .passing
    var weight: Int = 1
    var warningWeight: Int = 1
    /// False if the instance was in maintenance mode already and has the check for that reason.
    var addedCheck: Bool = false
}

extension ServiceInstance {
    /// The override that this instance's status and weights reflect.
    public var override: InstanceOverride { applied?.override ?? InstanceOverride() }

    /// The instance as its owner registered it.
    public var withoutOverride: ServiceInstance {
        guard let applied else { return self }
        var instance: ServiceInstance = self
        instance.applied = nil
        if applied.override.drainReason != nil { instance.status = applied.status }
        instance.weight = applied.weight
        instance.warningWeight = applied.warningWeight
        if applied.addedCheck { _ = instance.checks.popLast() }
        return instance
    }

    /// The instance as if it had been registered with these settings. Readers would undo an applied
    /// override that they do not find under the instance's ID.
    package func incorporating(_ override: InstanceOverride) -> ServiceInstance {
        var instance: ServiceInstance = applying(override)
        instance.applied = nil
        if override.drainReason != nil { instance.nodeShare?.ownStatus = .maintenance }
        return instance
    }

    /// The effective instance under `override`, which replaces any override applied earlier.
    public func applying(_ override: InstanceOverride) -> ServiceInstance {
        var instance: ServiceInstance = withoutOverride
        guard !override.isEmpty else { return instance }
        var applied = AppliedOverride(
            override: override, status: instance.status, weight: instance.weight,
            warningWeight: instance.warningWeight)
        if let weight = override.weight {
            instance.weight = weight
            instance.warningWeight = min(instance.warningWeight, weight)
        }
        if let reason = override.drainReason {
            instance.status = .maintenance
            var check = Check(name: "Service Maintenance Mode", status: .critical)
            check.id = "_service_maintenance:\(localID.isEmpty ? id : localID)"
            check.kind = "maintenance"
            check.notes = reason
            applied.addedCheck = !instance.checks.contains { $0.id == check.id }
            if applied.addedCheck { instance.checks.append(check) }
        }
        instance.applied = applied
        return instance
    }
}
