import KVDiscovery

/// The instances that this agent should register, and those known to be in the store.
struct RegistrationState {
    typealias QualifiedID = ServiceDefinition.QualifiedID

    /// A write that brings the store closer to the desired state.
    enum Step: Equatable {
        case put(ServiceInstance)
        /// Deletes the keys of an instance, given as it was last registered.
        case remove(ServiceInstance)

        var instance: ServiceInstance {
            switch self {
            case .put(let instance), .remove(let instance): instance
            }
        }

        fileprivate var id: StepID {
            switch self {
            case .put(let instance): StepID(place: QualifiedID(instance), isPut: true)
            case .remove(let instance): StepID(place: QualifiedID(instance), isPut: false)
            }
        }
    }

    /// Identifies a step regardless of the instance's state.
    fileprivate struct StepID: Hashable {
        let place: QualifiedID
        let isPut: Bool
    }

    /// The last failure of a step that is still needed.
    private struct Failure {
        let step: Step
        /// The store's reason; nil if the failure may be unrelated to this record.
        let rejection: String?
        /// Failed steps are retried in the order in which they failed.
        let number: Int
        var mayRetry: Bool
    }

    /// The desired instances. While it is nil, registrations from before a restart are left alone.
    private var desired: [QualifiedID: ServiceInstance]?
    /// The instances in the store under this agent's lease.
    private(set) var stored: [QualifiedID: ServiceInstance] = [:]
    /// The instances from before a restart that no definition has claimed since.
    private var unclaimed: Set<QualifiedID> = []
    /// Whether the set of desired instances is complete.
    private var isComplete = false
    private var failures: [StepID: Failure] = [:]
    private var failureCount: Int = 0

    /// The instances that are in the store.
    var registered: [ServiceInstance] { stored.values.sorted { QualifiedID($0) < QualifiedID($1) } }

    /// Replaces the desired instances.
    mutating func setDesired(_ instances: [ServiceInstance], isComplete: Bool) {
        desired = Dictionary(instances.map { (QualifiedID($0), $0) }, uniquingKeysWith: { $1 })
        self.isComplete = isComplete
        claim()
        guard !failures.isEmpty else { return }
        let needed = Set(pending.map(\.id))
        failures = failures.filter { needed.contains($0.key) }
    }

    private mutating func claim() {
        if let desired { unclaimed.subtract(desired.keys) }
    }

    private func isSurplus(_ place: QualifiedID) -> Bool {
        desired?[place] == nil && (isComplete || !unclaimed.contains(place))
    }

    /// All steps that are needed, in no particular order.
    private var pending: [Step] {
        guard let desired else { return [] }
        var steps = stored.filter { isSurplus($0.key) }.values.map(Step.remove)
        for (place, instance) in desired where stored[place] != instance {
            steps.append(.put(instance))
            // A failed instance must leave service even if its new record cannot be stored.
            if !instance.status.isInService, let old = stored[place], old.status.isInService,
                failures[StepID(place: place, isPut: true)]?.rejection != nil
            {
                steps.append(.remove(old))
            }
        }
        return steps
    }

    /// The failure of exactly this step, so that a changed record is retried immediately.
    private func failure(of step: Step) -> Failure? {
        failures[step.id].flatMap { $0.step == step ? $0 : nil }
    }

    /// The next step; nil if all are done or wait for `retryRejected`. Steps that have failed come
    /// last, so that they cannot hold up the others.
    var next: Step? {
        func rank(_ step: Step) -> (Int, Int, QualifiedID) {
            (failure(of: step)?.number ?? 0, step.id.isPut ? 1 : 0, step.id.place)
        }
        return pending.filter { failure(of: $0)?.mayRetry ?? true }.map { ($0, rank($0)) }
            .min { $0.1 < $1.1 }?.0
    }

    /// Whether the desired instances are known and all are registered, except for rejected records.
    var isSettled: Bool {
        desired != nil && pending.allSatisfy { failure(of: $0)?.rejection != nil }
    }

    /// The instances whose changes the store rejects, and why.
    var rejections: [(instance: ServiceInstance, cause: String)] {
        failures.values.sorted { ($0.step.id.place, $0.number) < ($1.step.id.place, $1.number) }
            .compactMap { failure in failure.rejection.map { (failure.step.instance, $0) } }
    }

    /// Records a successful step.
    mutating func succeeded(_ step: Step) {
        failures[step.id] = nil
        switch step {
        case .put(let instance): stored[QualifiedID(instance)] = instance
        case .remove(let instance): stored[QualifiedID(instance)] = nil
        }
    }

    /// Records a failed step, and returns whether its reason is new.
    ///
    /// - Parameter rejection: the reason, if the store rejects this particular record.
    @discardableResult
    mutating func failed(_ step: Step, rejection: String?) -> Bool {
        // The step may have become unnecessary while it was in flight.
        guard pending.contains(where: { $0.id == step.id }) else { return false }
        failureCount += 1
        let failure = Failure(
            step: step, rejection: rejection, number: failureCount, mayRetry: rejection == nil)
        return failures.updateValue(failure, forKey: step.id)?.rejection != rejection
    }

    /// Allows a retry of the rejected steps, because validation rules, permissions and the quota
    /// can change.
    mutating func retryRejected() {
        for id in failures.keys { failures[id]?.mayRetry = true }
    }

    /// Records the instances that were registered under this agent's lease before a restart.
    mutating func restore(_ instances: [ServiceInstance]) {
        for instance in instances { stored[QualifiedID(instance)] = instance }
        unclaimed = Set(instances.map(QualifiedID.init))
        claim()
    }

    /// Records that the lease has expired, which deleted all keys.
    mutating func leaseExpired() { stored = [:] }

    /// Records that another client changed or deleted an instance's key.
    mutating func lost(service: String, id: String) {
        for place in stored.keys where place.service == service && place.id == id {
            stored[place] = nil
        }
    }
}

extension ServiceDefinition.QualifiedID {
    fileprivate init(_ instance: ServiceInstance) {
        self.init(service: instance.service, id: instance.id)
    }
}
