import Crypto
import KVCore
import MartletClientCommand
import MartletDurableLog
import MartletIPAddresses
import MartletReplica
import MartletSettings
import MartletSocketTransport

/// The initial members of a restored cluster. This member votes at once, and the others are
/// promoted when they have caught up.
struct InitialMembers {
    let name: String
    /// The names and peer URLs from the flags.
    let all: [(name: String, urls: [String])]
    let record: MembershipRecord
    let identity: DirectoryIdentity

    private static let defaultURL = "http://localhost:2380"

    /// Parses the membership flags of `snapshot restore`.
    init(name: String, cluster: String?, ownURLs: String?) throws(CommandFailure) {
        let ownURLs = try ownURLs.map { (text) throws(CommandFailure) in
            try Self.urls(SettingText.list(text), flag: "--initial-advertise-peer-urls")
        }
        var all: [(name: String, urls: [String])] = []
        for part in SettingText.list(cluster ?? "") {
            let pair = part.split(separator: "=", maxSplits: 1).map { SettingText.value($0) }
            guard pair.count == 2, !pair[0].isEmpty else {
                throw .usage("--initial-cluster has \"\(part)\"; write members as NAME=URL")
            }
            let urls = try Self.urls([pair[1]], flag: "--initial-cluster")
            if let known = all.firstIndex(where: { $0.name == pair[0] }) {
                all[known].urls += urls
            } else {
                all.append((pair[0], urls))
            }
        }
        if all.isEmpty { all = [(name, ownURLs ?? [Self.defaultURL])] }
        guard let own = all.firstIndex(where: { $0.name == name }) else {
            throw .usage(
                "--initial-cluster does not include this member, \"\(name)\"; add it, or change --name"
            )
        }
        if let ownURLs, !Self.areEquivalent(ownURLs, all[own].urls) {
            throw .usage(
                """
                --initial-cluster has \(all[own].urls.joined(separator: ",")) for "\(name)", but \
                --initial-advertise-peer-urls is \(ownURLs.joined(separator: ",")); make them the same
                """)
        }
        let urls = all.flatMap(\.urls)
        guard Set(urls).count == urls.count else {
            throw .usage("--initial-cluster lists a URL twice; each member needs its own")
        }
        self.name = name
        self.all = all
        (record, identity) = Self.withRandomIDs(all, own: own)
    }

    /// The record by which this member recognizes other restored members; nil if it is the only
    /// one.
    ///
    /// - Parameter source: identifies the restored data.
    func restoreRecord(source: String, waitsForMajority: Bool) -> RestoreRecord? {
        guard all.count > 1 else { return nil }
        let members = all.flatMap { name, urls in
            record.members.filter { $0.peerURLs.contains(urls[0]) }.map {
                RestoreRecord.Member(id: $0.id, name: name, urls: urls.map { $0.lowercased() })
            }
        }
        let lines = members.flatMap { member in member.urls.map { "\(member.name)=\($0)" } }
        let text = ([source] + lines.sorted()).joined(separator: "\n")
        return RestoreRecord(
            fingerprint: Array(SHA256.hash(data: Array(text.utf8))), identity: identity,
            members: members, waitsForMajority: waitsForMajority)
    }

    /// Whether a member has the host and port of one of these URLs.
    func includes(anyOf urls: [String]) -> Bool {
        func address(_ url: String) -> String? {
            (try? ServerAddress(url)).map {
                Authority.text(host: $0.host.lowercased(), port: $0.port ?? 0)
            }
        }
        return !Set(all.flatMap(\.urls).compactMap(address)).isDisjoint(
            with: urls.compactMap(address))
    }

    /// Whether two lists of URLs are equal after name resolution.
    private static func areEquivalent(_ a: [String], _ b: [String]) -> Bool {
        func parse(_ urls: [String]) -> [ResolvableURL] {
            Set(urls).compactMap { try? ServerAddress($0) }.map {
                ResolvableURL(host: $0.host, port: $0.port ?? 0, isSecure: $0.isSecure == true)
            }
        }
        return ResolvableURL.compare(parse(a), parse(b)) == .equal
    }

    private static func urls(
        _ texts: [String], flag: String
    ) throws(CommandFailure) -> [String] {
        var urls: [String] = []
        for text in texts {
            let address: ServerAddress
            do {
                address = try ServerAddress(text)
            } catch {
                throw .usage(
                    "\(flag) has \"\(text)\": \(error.reason); write it as http://HOST:PORT")
            }
            guard let port = address.port else {
                throw .usage("\(flag) has \"\(text)\": the port is missing; write http://HOST:PORT")
            }
            let authority: String = Authority.text(host: address.host, port: port)
            urls.append("\(address.isSecure == true ? "https" : "http")://\(authority)")
        }
        return urls
    }

    /// Generates random IDs, so that no member or client can mistake the new cluster for the old
    /// one.
    private static func withRandomIDs(
        _ all: [(name: String, urls: [String])], own: Int
    ) -> (MembershipRecord, DirectoryIdentity) {
        var generator = SystemRandomNumberGenerator()
        var ids: [UInt64] = []
        while ids.count < all.count + 1 {
            let id = UInt64.random(in: 1...UInt64.max, using: &generator)
            if !ids.contains(id) { ids.append(id) }
        }
        let record = MembershipRecord(
            members: all.indices.map { index in
                .init(
                    id: ids[index], peerURLs: all[index].urls,
                    role: index == own ? .voter : .staging)
            }, removedIDs: [])
        let identity = DirectoryIdentity(
            clusterID: ids[all.count], memberID: ids[own],
            directoryID: DirectoryID(
                high: generator.next(), low: generator.next()))
        return (record, identity)
    }
}
