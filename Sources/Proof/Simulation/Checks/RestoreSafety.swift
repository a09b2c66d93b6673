import MartletReplica

/// Checks that a restore on several members abandons no write and no member, and ends with at most
/// one serving cluster. A member that has reached the source cluster may serve only with a
/// majority, unless it fences that cluster.
struct RestoreSafety {
    /// A member's state after all faults have ended.
    struct Outcome {
        var clusterID: UInt64
        var gate = RestoreGate()
        var isVoter = true
        var source: [UInt8] = []
        /// A restored member that has compacted its log must assume that the log held client
        /// writes.
        var assumesWrites: Bool = false
    }

    let waitsForMajority: Bool
    /// The source that each machine was restored from, by the machine's position.
    var sources: [Int: [UInt8]] = [:]
    /// The machines that still serve the source cluster.
    var sourceMembers: Set<Int> = []
    var fencesSource: Bool = false
    /// The members of the source cluster that have confirmed a fence.
    var fenced: Set<Int> = []
    /// The requests that were sent to a fenced member, or after the source had lost its quorum.
    private var fencedRequests: Set<RequestID> = []
    /// Set when the members have had time to find each other.
    var isFinalPhase = false
    private var written: Set<UInt64> = []
    /// The machines that have joined each cluster, excluding the restored member that created it.
    private var joiners: [UInt64: Set<Int>] = [:]
    /// Like `joiners`, but including machines whose join took effect although they lost power
    /// before it returned.
    private var followers: [UInt64: Set<Int>] = [:]
    /// The cluster that each machine was in when it last reached the source cluster.
    private var warned: [Int: UInt64] = [:]
    /// The writes that a machine received after it had reached the source cluster.
    private var writesBesideSource: Set<RequestID> = []
    private(set) var yieldedClusters: Set<UInt64> = []
    private var serving: Set<Int> = []

    init(waitsForMajority: Bool) { self.waitsForMajority = waitsForMajority }

    mutating func acknowledged(by position: Int, in cluster: UInt64) throws(Violation) {
        written.insert(cluster)
        if isFinalPhase { serving.insert(position) }
        try require(
            !waitsForMajority || written.count == 1,
            "two clusters acknowledged writes although they had to wait for a majority")
    }

    mutating func reachedSource(from position: Int, in cluster: UInt64) {
        if !fencesSource { warned[position] = cluster }
    }

    mutating func sent(_ write: RequestID, to position: Int, in cluster: UInt64) {
        if warned[position] == cluster {
            Check.restoreBesideSource.decided()
            writesBesideSource.insert(write)
        }
        guard sourceMembers.contains(position),
            fenced.contains(position) || 2 * fenced.count >= sourceMembers.count
        else { return }
        Check.restoreFencing.decided()
        fencedRequests.insert(write)
    }

    func observe(hasLeader: Bool, at position: Int) throws(Violation) {
        try require(!hasLeader || !fenced.contains(position), "a fenced member leads or follows")
    }

    func served(_ request: RequestID) throws(Violation) {
        try require(!fencedRequests.contains(request), "a fenced cluster served a request")
    }

    /// Checks the read of a key whose write was acknowledged.
    func read(finding count: Int) throws(Violation) {
        Check.restoreReads.decided()
        try require(count == 1, "an acknowledged write cannot be read")
    }

    func acknowledged(_ write: RequestID, in cluster: UInt64, of count: Int) throws(Violation) {
        try require(
            !writesBesideSource.contains(write)
                || 2 * (followers[cluster, default: []].count + 1) > count,
            "a minority acknowledged a write while the source cluster was running")
    }

    mutating func follows(_ cluster: UInt64, at position: Int) {
        followers[cluster, default: []].insert(position)
    }

    mutating func joined(_ cluster: UInt64, by position: Int) throws(Violation) {
        follows(cluster, at: position)
        joiners[cluster, default: []].insert(position)
        try require(
            !yieldedClusters.contains(cluster), "a member joined a cluster that has yielded")
    }

    mutating func yielded(_ cluster: UInt64) throws(Violation) {
        Check.restoreYield.decided()
        yieldedClusters.insert(cluster)
        try require(!written.contains(cluster), "a cluster yielded with an acknowledged write")
        try require(joiners[cluster] == nil, "a cluster yielded after a member joined it")
    }

    /// - Parameter outcomes: The outcome of each machine, or nil if it is still waiting to join.
    func finish(_ outcomes: [Outcome?]) throws(Violation) {
        let clusters = outcomes.compactMap { $0?.clusterID }
        let isSplit = Set(clusters).count > 1
        let isMixed = Set(sources.values).count > 1
        let hasUnfencedSource: Bool = !sourceMembers.isEmpty && !fencesSource
        let isConflict: Bool = isSplit || hasUnfencedSource
        let minorityMayServe: Bool = !isConflict && !waitsForMajority
        Check.restoreOutcome.decided()
        for (position, outcome) in outcomes.enumerated() where !sourceMembers.contains(position) {
            let name = "n\(position)"
            guard let outcome else {
                try require(isMixed && sources[position] == nil, "\(name) never joined")
                continue
            }
            let hasMajority = 2 * clusters.count { $0 == outcome.clusterID } > outcomes.count
            try require(
                serving.contains(position) == (hasMajority || minorityMayServe),
                "\(name) \(hasMajority ? "does not serve with" : "serves without") a majority")
            try require(
                outcome.gate.isConflict == isConflict,
                "\(name) has the wrong conflict status")
            try require(outcome.isVoter, "\(name) never became a voter")
            try require(
                sources[position] == nil || sources[position] == outcome.source,
                "\(name) abandoned its source for another one")
        }
        // Without writes, two clusters fail to merge only if members have joined both.
        let isAssumed: Bool = outcomes.contains {
            $0?.assumesWrites == true && !written.contains($0?.clusterID ?? 0)
        }
        try require(
            !isSplit || Exemption.splitOfDifferentSources.applies(if: isMixed)
                || Exemption.splitWithoutWaiting.applies(if: !waitsForMajority)
                || Exemption.splitWithJoiners.applies(if: joiners.count > 1)
                || Exemption.splitWithAssumedWrites.applies(if: isAssumed),
            "clusters that could have been merged remain apart")
    }

    private func require(_ condition: Bool, _ detail: String) throws(Violation) {
        guard condition else { throw Violation("RestoreSafety", detail) }
    }
}
