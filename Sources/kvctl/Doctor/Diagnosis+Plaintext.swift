import EtcdWire
import KVClient

/// The unprotected ports of a cluster that uses TLS.
extension Diagnosis {
    /// Empty for a cluster that uses no TLS at all.
    var unprotectedPorts: [Finding] {
        let usesTLS: Bool = cluster.members.contains {
            $0.response?.report.certificateNotAfter != nil
                || !($0.member.peerUrls + $0.member.clientUrls).allSatisfy(\.isPlaintextURL)
        }
        guard usesTLS else { return [] }
        return cluster.members.flatMap { [plaintext(of: $0), anonymousPeers(of: $0)] }
            .compactMap(\.self)
    }

    /// What all members leave unencrypted may be meant so, and is only a warning.
    private func plaintext(of member: MemberState) -> Finding? {
        let kinds: [KeyPath<Etcd.Member, [String]>] = [\.peerUrls, \.clientUrls]
        let advertised: [String] = kinds.flatMap { member.member[keyPath: $0] }
        let urls: [String] =
            advertised.filter(\.isPlaintextURL)
            + (member.response?.report.plaintextListenURLs ?? []).filter {
                !advertised.contains($0)
            }
        guard !urls.isEmpty else { return nil }
        let isException: Bool = kinds.contains { kind in
            member.member[keyPath: kind].contains(where: \.isPlaintextURL)
                && cluster.members.map { $0.member[keyPath: kind] }.contains {
                    !$0.isEmpty && !$0.contains(where: \.isPlaintextURL)
                }
        }
        var remedies: [Remedy] = [
            control(member).remedy(
                .editSettings,
                if: "give it certificates and https:// URLs, as in a migration to TLS")
        ]
        if member.member.peerUrls.contains(where: \.isPlaintextURL) {
            let id = String(member.member.id, radix: 16)
            remedies.append(
                Remedy(
                    "kvctl member update \(id) --peer-urls=https://HOST:PORT",
                    if: "once every member has peer certificates"))
        }
        return Finding(
            check: .tls, verdict: isException ? .wrong : .warning, member: member.name,
            text: "accepts unencrypted connections at \(urls.joined(separator: ", "))",
            remedies: remedies)
    }

    private func anonymousPeers(of member: MemberState) -> Finding? {
        guard member.response?.report.acceptsAnyPeer == true else { return nil }
        return Finding(
            check: .tls, verdict: .warning, member: member.name,
            text:
                "its peer port asks for no certificate, so whoever reaches it can act as a member",
            remedies: [
                control(member).remedy(
                    .editSettings, if: "give it peer certificates, and set peer-trusted-ca-file")
            ])
    }
}
