import Glibc
import MartletSocketTransport
import NIOCore

/// Checks that `--initial-cluster` and `--initial-advertise-peer-urls` give this member the same
/// URLs. As in etcd, they need only be equal after name resolution.
struct PeerURLCheck: Sendable {
    /// How long to retry name resolution. A new pod's DNS record appears some time after the pod
    /// starts.
    private static let resolutionLimit = TimeAmount.seconds(30)

    var listed: [Endpoint]
    var advertised: [Endpoint]
    /// The error to report if they differ.
    var mismatch: StartupError

    /// Compares the URLs once, and throws `mismatch` if they differ.
    ///
    /// - Returns: The error for a name that does not resolve, or nil if the URLs are equal.
    func compare(resolvesNames: Bool = true) throws(StartupError) -> StartupError? {
        switch ResolvableURL.compare(
            listed.map(\.resolvable), advertised.map(\.resolvable), resolvesNames: resolvesNames)
        {
        case .equal: return nil
        case .different: throw mismatch
        case .unresolved(let reason):
            return StartupError(
                "\(mismatch.cause), and \(reason)",
                remedy: "check DNS or /etc/hosts, or use the same URLs in both")
        }
    }

    /// Compares the URLs, and retries while a name does not resolve.
    func wait(_ notice: inout WaitingNotice) throws(StartupError) {
        let deadline = NIODeadline.now() + Self.resolutionLimit
        while let unresolved = try compare() {
            guard .now() < deadline else { throw unresolved }
            notice.update(.notice, "waiting for name resolution: \(unresolved.cause)")
            sleep(1)
        }
    }
}
