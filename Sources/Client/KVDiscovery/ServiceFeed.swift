import KVClient

/// Combines the updates of one service's instances with those of its overrides.
struct ServiceFeed: Sendable {
    private enum Overrides {
        case unknown
        /// The user may read the service's instances but not its overrides.
        case forbidden
        case known
    }

    private let service: String
    private let cache: InstanceCache?
    /// Nil until the first state arrives.
    private var records: ServiceDirectory?
    private let keys: InstanceKeys
    private var table: OverrideTable
    private var overrides: Overrides = .unknown
    /// The list that the reader received last.
    private var reported: [ServiceInstance]?
    private var isReportedFromCache: Bool = false

    init(service: String, keys: InstanceKeys, cache: InstanceCache?) {
        self.service = service
        self.keys = keys
        self.cache = cache
        table = OverrideTable(keys: keys)
    }

    /// Applies an update of the instances. Returns the list to report, if there is a new one.
    mutating func takeInstances(_ notice: RangeUpdate) -> [ServiceInstance]? {
        if case .state = notice { records = ServiceDirectory(keys: keys, appliesOverrides: false) }
        _ = records?.take(notice)
        return update(after: notice)
    }

    /// Applies an update of the overrides. Returns the list to report, if there is a new one.
    mutating func takeOverrides(_ notice: RangeUpdate) -> [ServiceInstance]? {
        if case .state = notice { overrides = .known }
        table.take(notice)
        return update(after: notice)
    }

    /// Continues with the records alone, which reflect the overrides of an agent's instances.
    mutating func forgoOverrides() -> [ServiceInstance]? {
        overrides = .forbidden
        return update()
    }

    private mutating func update(after notice: RangeUpdate) -> [ServiceInstance]? {
        guard case .interrupted = notice else { return update() }
        guard reported == nil else { return nil }
        reported = cache?.read(service: service)
        isReportedFromCache = reported != nil
        return reported
    }

    private mutating func update() -> [ServiceInstance]? {
        guard let records, overrides != .unknown else { return nil }
        let instances: [ServiceInstance] = records.instances(of: service)
            .map { overrides == .known ? $0.applying(table[service, $0.id]) : $0 }
            .filter(\.status.isInService)
        guard instances != reported || isReportedFromCache else { return nil }
        reported = instances
        isReportedFromCache = false
        // Discovery works without the cache file.
        try? cache?.write(instances, service: service)
        return instances
    }
}
