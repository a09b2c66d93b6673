import EtcdWire

extension Diagnosis {
    /// The threshold of the alert `MartletCertificateExpiresSoon`.
    private static let renewalSeconds: UInt64 = 14 * 86_400

    /// Unprotected ports, and certificates that expire soon or that peers will reject. Empty for a
    /// cluster without TLS.
    var tls: [Finding] {
        var wrong: [Finding] = healthProblems(.tls) + unprotectedPorts + ownCertificates
        guard let first = responding.compactMap(\.response.report.certificateNotAfter).min() else {
            return wrong
        }
        for (member, response) in responding where response.report.describe(.peerCertificate) == nil
        {
            if let text = expiry(response, within: Self.renewalSeconds) {
                wrong.append(badCertificate(of: member, text))
            }
        }
        let silent = responding.filter { $0.response.report.certificateNotAfter == nil }
        let end: UInt64 = cluster.ownCertificates.reduce(first) { min($0, $1.notAfter) }
        return summary(
            .tls, wrong, silent: silent.map(\.state),
            "the first certificate expires on \(Self.date(end))")
    }

    /// No member reports these, and no alert sees them. They may be short-lived on purpose.
    private var ownCertificates: [Finding] {
        let now: UInt64 = TimeText.now / 1_000
        return cluster.ownCertificates.filter { $0.notAfter < now + Self.renewalSeconds }.map {
            Finding(
                check: .tls, verdict: .warning,
                text: """
                    this kvctl's \($0.title) \($0.notAfter < now ? "expired" : "expires") on \
                    \(Self.date($0.notAfter)); renew it, and those of other clients from that time
                    """, remedies: [Remedy("kvctl tls --help")])
        }
    }

    /// Describes the member's first certificate to expire, unless it lasts longer than that.
    func expiry(_ response: MemberResponse, within seconds: UInt64) -> String? {
        let report: MemberDetails = response.report
        let now = report.wallClockMicroseconds.map { $0 / 1_000_000 } ?? TimeText.now / 1_000
        guard let end = report.certificateNotAfter, end < now + seconds else { return nil }
        return "its \(report.expiringCertificate ?? "certificate") "
            + "\(end < now ? "expired" : "expires") on \(Self.date(end)); renew it"
    }

    func badCertificate(of member: MemberState, _ text: String) -> Finding {
        Finding(
            check: .tls, verdict: .wrong, member: member.name, text: text,
            remedies: [
                Remedy(
                    "kvctl doctor",
                    if: "after replacing the certificate or CA file, which needs no restart")
            ]
        )
    }

    private static func date(_ seconds: UInt64) -> String {
        TimeText.text(min(seconds, 1 << 40) * 1_000)
    }
}
