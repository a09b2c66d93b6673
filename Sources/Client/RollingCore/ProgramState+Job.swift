extension ProgramState {
    /// The values of a job, which is none of its application's instances: those that a new instance
    /// would start with. It runs the first step of such an instance, and discards the writes.
    ///
    /// - Parameter failed: the job's values at the revision of the application's failure, if known.
    package static func valuesOfJob(
        _ policy: ProgramPolicy, prefixes: [Application.Prefix], in application: Application,
        proven: Version, newest: Version, failed: Values?
    ) -> Values {
        var rolling = RollingState<Values>(
            id: "", name: "", prefixes: prefixes, limit: .count(1), policy: policy)
        _ = rolling.handle(.application(application.seen(byJobOf: prefixes)), at: .zero)
        if let failure = application.failure {
            _ = rolling.handle(.recalled(failed, revision: failure.revision), at: .zero)
        }
        var instance = ProgramState(policy, versions: [proven], newest: newest, rolling: rolling)
        for case .start(let values, _) in instance.step(.tick, at: .zero) { return values }
        preconditionFailure("a new instance starts its program in its first step")
    }
}

extension Application {
    /// A job's prefixes may be wider or narrower than those of the instances. Here each instance reads
    /// those of the job that overlap its own.
    fileprivate func seen(byJobOf prefixes: [Prefix]) -> Application {
        var copy: Application = self
        for (id, instance) in instances {
            guard let own = instance.status.prefixes else { continue }
            copy.instances[id]?.status.prefixes = prefixes.filter { prefix in
                own.contains { $0.starts(with: prefix) || prefix.starts(with: $0) }
            }
        }
        return copy
    }
}
