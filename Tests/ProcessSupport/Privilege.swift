import MartletTestSupport
import Testing

/// Something that the kernel allows only some processes. Being root is not enough in a container,
/// so each is probed by trying it.
package enum Privilege: Sendable {
    case mounting, switchingUsers, mountNamespace
    /// The probe runs `ip`, so a test declares `.needs(.ip)` first.
    case networkNamespace
    /// The probe needs `.python3`.
    case interceptingSyncs

    fileprivate var purpose: String {
        switch self {
        case .mounting: "mount (CAP_SYS_ADMIN)"
        case .switchingUsers: "act as another user (CAP_CHOWN, CAP_SETUID and CAP_SETGID)"
        case .mountNamespace: "mount in a user namespace"
        case .networkNamespace: "configure a network in a user namespace"
        case .interceptingSyncs: "install a seccomp filter with a listener"
        }
    }

    /// A command that succeeds with the privilege. `$d` is an empty directory, and `$1` is `Scripts`.
    private var probe: String {
        switch self {
        case .mounting: #"mount -t tmpfs martlet-test "$d" && umount "$d""#
        case .switchingUsers:
            #"chown 65534:65534 "$d" && setpriv --reuid=65534 --regid=65534 --clear-groups true"#
        case .mountNamespace: #"unshare -rm mount --bind "$d" "$d""#
        case .networkNamespace: "unshare -rn ip link set lo up"
        case .interceptingSyncs:
            """
            cd "$1" && python3 -B -c 'import contextlib, drill.syncs
            with contextlib.ExitStack() as stack: drill.syncs.SyncGate(stack)'
            """
        }
    }

    fileprivate func isGranted() throws -> Bool {
        try run(
            "sh",
            [
                "-c", #"d=$(mktemp -d); trap 'rmdir "$d"' EXIT; "# + probe, "sh",
                Repository.url("Scripts").path,
            ]
        ).code == 0
    }
}

extension Trait where Self == ConditionTrait {
    /// Skips a test if this process lacks a privilege.
    package static func needs(_ privilege: Privilege) -> Self {
        .enabled(Comment(rawValue: "needs permission to \(privilege.purpose)")) {
            try privilege.isGranted()
        }
    }
}
