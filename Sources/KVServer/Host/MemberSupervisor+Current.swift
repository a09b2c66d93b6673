import EtcdWire
import Glibc

extension MemberSupervisor {
    /// This process's supervisor; nil without evidence. A shell in a container or in another
    /// service inherits its variables, so those alone prove nothing.
    static let current: MemberSupervisor? = {
        if getenv("STARTED_BY_CLUSTER_SH") != nil { return .clusterScript }
        if getpid() == 1 {
            return getenv("KUBERNETES_SERVICE_HOST") == nil ? .container : .kubernetes
        }
        let groups: [Substring] = KernelFile.read("/proc/self/cgroup").split(separator: "\n")
        return groups.contains { $0.hasSuffix("/system.slice/martlet.service") } ? .systemd : nil
    }()
}
