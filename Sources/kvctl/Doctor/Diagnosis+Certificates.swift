import EtcdWire

extension Diagnosis {
    /// The threshold of the alert `MartletCertificateExpiresSoon`.
    private static let renewalSeconds: UInt64 = 14 * 86_400

    /// Certificates that expire soon, or that peers will reject. Empty for a cluster without certificates.
    var certificates: [Finding] {
        func date(_ seconds: UInt64) -> String { TimeText.text(min(seconds, 1 << 40) * 1_000) }
        guard let first = responding.compactMap(\.response.report.certificateNotAfter).min() else {
            return []
        }
        let wrong = responding.compactMap { member, response -> Finding? in
            let report = response.report
            let now = report.wallClockMicroseconds.map { $0 / 1_000_000 } ?? TimeText.now / 1_000
            var problem: String? = report.peerCertificateProblem
            if let end = report.certificateNotAfter,
                end < now + (problem == nil ? Self.renewalSeconds : 0)
            {
                problem =
                    "its \(report.expiringCertificate ?? "certificate") "
                    + "\(end < now ? "expired" : "expires") on \(date(end)); renew it"
            }
            guard let problem else { return nil }
            return Finding(
                check: .tls, verdict: .wrong, member: member.name, text: problem,
                remedies: [
                    Remedy("kvctl doctor", if: "after replacing the file; no restart is needed")
                ])
        }
        let silent = responding.filter { $0.response.report.certificateNotAfter == nil }
        return summary(
            .tls, wrong, silent: silent.map(\.state),
            "the first certificate expires on \(date(first))")
    }
}
