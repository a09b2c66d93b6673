/// What starts and stops a member. The raw values are sent in `MemberDetails`.
package enum MemberSupervisor: String, Sendable {
    /// The package's unit, `martlet.service`.
    case systemd
    case clusterScript = "cluster.sh"
    case container
    case kubernetes
}
