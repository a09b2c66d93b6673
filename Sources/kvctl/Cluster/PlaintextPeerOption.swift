import ArgumentParser
import KVClient
import MartletClientCommand

/// Keeps an unencrypted member out of a cluster whose members all use TLS.
struct PlaintextPeerOption: ParsableArguments {
    @Flag(help: "Accept an http:// peer URL although all members use https://.")
    var force: Bool = false

    /// A cluster that is being migrated still has a plaintext URL, and may get another.
    func check(_ urls: [String], joining members: [Etcd.Member]) throws(CommandFailure) {
        guard !force, let url = urls.first(where: \.isPlaintextURL),
            !members.flatMap(\.peerUrls).contains(where: \.isPlaintextURL)
        else { return }
        throw CommandFailure(
            """
            all members use TLS, but \(url) would get all values unencrypted, and ask for no \
            certificate. Nothing was changed; write https://, or add --force
            """)
    }
}

extension String {
    var isPlaintextURL: Bool { !lowercased().hasPrefix("https://") }
}
