import KVCore
import MartletRaftCore

@testable import KVServer

/// One way to start n1 of a cluster of three, after that cluster has changed over the years.
struct OperatorSlip {
    enum Origin: CaseIterable { case bootstrappedTogether, grownFromOne }
    enum Change: CaseIterable { case none, newHosts, newPorts, migratedToTLS }
    /// The settings that still have the values of n1's first start.
    enum Outdated: CaseIterable { case nothing, initialCluster, allInitial, everything }
    enum Directory: CaseIterable {
        case intact, intactAfterFailedStarts, empty, restoredAlone, restoredWithList
        case rolledBack, rolledBackAfterFailedStarts
    }
    /// What n2 and n3 do meanwhile.
    enum Others: CaseIterable { case serve, haveNoLeader, haveReplacedIt, areRestoredToo }
    enum Contact: CaseIterable { case atStart, later, afterClientWrite }
    enum Direction: CaseIterable { case both, onlyInbound }

    var origin = Origin.grownFromOne
    var change = Change.none
    var outdated = Outdated.nothing
    var directory = Directory.intact
    var others = Others.serve
    var contact = Contact.atStart
    var direction = Direction.both

    static var all: [OperatorSlip] {
        var slips = [OperatorSlip()]
        func vary<Value: CaseIterable>(_ path: WritableKeyPath<OperatorSlip, Value>) {
            slips = slips.flatMap { slip in
                Value.allCases.map {
                    var slip = slip
                    slip[keyPath: path] = $0
                    return slip
                }
            }
        }
        vary(\.origin)
        vary(\.change)
        vary(\.outdated)
        vary(\.directory)
        vary(\.others)
        vary(\.contact)
        vary(\.direction)
        return slips.filter { $0.others != .areRestoredToo || $0.directory == .restoredWithList }
    }

    func url(of number: Int, isCurrent: Bool = true) -> String {
        let change = isCurrent ? change : .none
        return (change == .migratedToTLS ? "https" : "http")
            + "://10.0.\(change == .newHosts ? 1 : 0).\(number):\(change == .newPorts ? 3380 : 2380)"
    }

    var isRestored: Bool { [.restoredAlone, .restoredWithList].contains(directory) }

    /// n1 listens on all interfaces, so a new host does not hide it.
    var isReachable: Bool { outdated != .everything || [.none, .newHosts].contains(change) }

    /// Whether n1 reaches a peer that it dials at this URL.
    func reaches(_ url: String) -> Bool {
        direction == .both && (2...3).contains { self.url(of: $0) == url }
    }

    func settings(_ outdated: Outdated) throws -> ServerConfiguration {
        let served = url(of: 1, isCurrent: outdated != .everything)
        var listener = try Endpoint(served, flag: "")
        listener.host = "0.0.0.0"
        let flags =
            [
                "--name=n1", "--listen-peer-urls=\(listener)",
                "--initial-advertise-peer-urls=\(served)",
            ]
            + (listener.isSecure ? ["--peer-auto-tls"] : [])
        var settings = try ServerConfiguration(
            RawSettings(ServerCommandLine(flags), environment: [:]))
        let count = outdated != .nothing && origin == .grownFromOne ? 1 : 3
        settings.initialCluster = (1...count).map {
            ("n\($0)", [url(of: $0, isCurrent: outdated == .nothing)])
        }
        if outdated == .allInitial {
            settings.advertisePeers = Endpoint.all([url(of: 1, isCurrent: false)])
        }
        return settings
    }
}
