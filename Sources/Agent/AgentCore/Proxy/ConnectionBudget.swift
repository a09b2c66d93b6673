/// Limits a proxy's concurrent connections and its rate of new connections.
struct ConnectionBudget {
    let maxConnections: Int
    let maxNewPerSecond: Int?
    private(set) var connections = 0
    /// A token bucket for new connections, which holds at most one second's worth.
    private var tokens: Double
    private var last: ContinuousClock.Instant

    init(_ definition: ProxyDefinition, at now: ContinuousClock.Instant) {
        maxConnections = definition.maxConnections
        maxNewPerSecond = definition.maxNewPerSecond
        tokens = Double(definition.maxNewPerSecond ?? 0)
        last = now
    }

    /// Admits a connection if the limits allow it. It is counted until `end` is called.
    mutating func begin(at now: ContinuousClock.Instant) -> Bool {
        guard connections < maxConnections else { return false }
        if let maxNewPerSecond {
            let seconds = (now - last) / .seconds(1)
            tokens = min(tokens + seconds * Double(maxNewPerSecond), Double(maxNewPerSecond))
            last = now
            guard tokens >= 1 else { return false }
            tokens -= 1
        }
        connections += 1
        return true
    }

    mutating func end() { connections -= 1 }
}
