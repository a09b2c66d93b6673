import EtcdWire

// Entries that change members, alarms, users and the cluster version.
extension Store {
    mutating func performMemberAttributes(
        _ body: ArraySlice<UInt8>
    ) throws(EtcdError) -> ApplyResult.Outcome {
        guard let attributes = MemberAttributes.decode(body) else { throw .malformedEntry }
        guard membership.apply(attributes) else { throw .memberNotFound }
        combine(.memberAttributes, body)
        return .memberAttributes(id: attributes.id)
    }

    mutating func performMemberReport(
        _ body: ArraySlice<UInt8>
    ) throws(EtcdError) -> ApplyResult.Outcome {
        guard let report = MemberReport.decode(body) else { throw .malformedEntry }
        guard members.contains(where: { $0.id == report.directory.member }) else {
            throw .memberNotFound
        }
        return .memberReport(apply(report, body: body))
    }

    mutating func performConfiguration(
        _ body: ArraySlice<UInt8>
    ) throws(EtcdError) -> ApplyResult.Outcome {
        guard let record = MembershipRecord.decode(body) else { throw .malformedEntry }
        membership.apply(record)
        raisedAlarms.removeAll { [members] alarm in
            alarm.member != 0 && !members.contains { $0.id == alarm.member }
        }
        combine(.configuration, body)
        return .configuration
    }

    mutating func performClusterVersion(
        _ body: ArraySlice<UInt8>
    ) throws(EtcdError) -> ApplyResult.Outcome {
        // A member that does not support this cluster version has stopped before applying it.
        guard let rules = ClusterVersionRecord.decode(body),
            rules.clusterVersion <= ClusterVersionRecord.newestVersion
        else { throw .malformedEntry }
        // Reset the size of the last rejected write, because a member that loaded a snapshot of
        // cluster version 1 does not have it.
        if rules.clusterVersion > self.versionRecord.clusterVersion { rejectedBytes = 0 }
        if !supportsChangeHistory, revision > 1 {
            extensionState.history.deletions = PrefixDeletions(since: revision)
        }
        self.versionRecord = ClusterVersionRecord(
            clusterVersion: max(self.versionRecord.clusterVersion, rules.clusterVersion),
            quotaBytes: rules.quotaBytes)
        readReservedKeys()
        combine(.clusterVersion, body)
        return .clusterVersion
    }

    mutating func performAlarm(
        _ body: ArraySlice<UInt8>, _ rights: EffectivePermissions?
    ) throws(EtcdError) -> ApplyResult.Outcome {
        guard let request = try? AlarmRequest(decoding: body) else { throw .malformedEntry }
        try rights?.checkRoot()
        guard request.member == 0 || members.contains(where: { $0.id == request.member }) else {
            throw .memberNotFound
        }
        if request.action == .resync {
            guard hasCorruptionAlarm(request.member) else { throw .noCorruptionAlarm }
            combine(.alarm, body)
            return .resync(member: request.member)
        }
        let changed = apply(request)
        combine(.alarm, body)
        return .alarms(changed)
    }

    mutating func performAuth(
        _ body: ArraySlice<UInt8>, _ rights: EffectivePermissions?
    ) throws(EtcdError) -> ApplyResult.Outcome {
        guard let entry = AuthEntry.decode(body) else { throw .malformedEntry }
        guard versionRecord.clusterVersion >= ClusterVersionRecord.versionWithUsers else {
            throw .notCapable
        }
        try rights?.checkRoot()
        try applyAuth(entry)
        combine(.auth, body)
        return .auth
    }

    /// Changes users and roles in place, unless a view shares them.
    private mutating func applyAuth(_ entry: AuthEntry) throws(EtcdError) {
        var auth: AuthState = auth
        permissionCache.removeAll()
        authBox = Boxed(AuthState())
        defer { authBox = Boxed(auth) }
        if try auth.apply(entry), entry.change == .disable,
            versionRecord.clusterVersion >= ClusterVersionRecord.versionWithTokenRevocation
        {
            auth.revokeTokens()
        }
    }
}
