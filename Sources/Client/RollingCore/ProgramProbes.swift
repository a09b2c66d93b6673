/// What an instance tells a balancer or a kubelet that polls it.
package struct ProgramProbes: Sendable {
    /// Whether it should get requests.
    package var isReady: Bool = false
    /// False if its supervisor should restart it.
    package var isLive: Bool = true

    package init() {}
}
