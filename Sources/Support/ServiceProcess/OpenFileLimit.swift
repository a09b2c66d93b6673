import Glibc

/// The process's limit of open files.
package enum OpenFileLimit {
    /// The highest limit to request, because the kernel's tables grow with it.
    private static let maxLimit: rlim_t = 1 << 20
    private static let defaultSoftLimit: Int = 1_024

    /// Raises the soft limit as far as the hard limit allows, and returns the result. Shells and
    /// systemd leave it at 1,024 for programs that use `select`, which Martlet's do not.
    package static func raise() -> Int {
        let resource: __rlimit_resource_t = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limits: rlimit = rlimit()
        guard getrlimit(resource, &limits) == 0 else { return defaultSoftLimit }
        let former: rlim_t = limits.rlim_cur
        limits.rlim_cur = max(former, min(limits.rlim_max, maxLimit))
        return Int(clamping: setrlimit(resource, &limits) == 0 ? limits.rlim_cur : former)
    }
}
