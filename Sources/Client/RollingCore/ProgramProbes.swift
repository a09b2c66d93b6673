/// What an instance tells a balancer or a kubelet that polls it.
package struct ProgramProbes: Sendable {
    /// Whether it should get requests.
    package var isReady: Bool = false
    /// Whether its program has failed with its own values, and kvctl is not restarting it.
    package var needsSupervisor: Bool = false

    package init() {}
}
