extension Scenario {
    /// The scenario's main parameters, on one line.
    public var summary: String {
        """
        \(members) members, election timeout \
        \(settings.raft.electionTimeoutMicroseconds / 1_000) ms, delay up to \
        \(network.maxDelayMicroseconds / 1_000) ms, loss \(network.lossPermille)‰, \
        \(network.keepsOrder ? "ordered" : "unordered") links, crashes every \
        \(machine.crashEveryMicroseconds / 1_000) ms, disk failures \
        \(disk.failuresPerMillion) ppm, drift \(machine.driftPerMillion) ppm
        """
    }
}
