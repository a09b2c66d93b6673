import EtcdMessages
import EtcdWire
import MartletRaftCore

/// Checks the responses on a watch stream, for all of its watches.
struct WatchStreamOracle {
    /// The watches that were requested but not yet created, in request order.
    private var requested: [WatchOracle] = []
    private(set) var watches: [Int64: WatchOracle] = [:]

    /// The active and the requested watches.
    var active: [WatchOracle] {
        watches.keys.sorted().map { watches[$0]! }.filter { !$0.isCancelled } + requested
    }

    /// Whether an active watch has this ID.
    private func isTaken(_ id: Int64) -> Bool { !(watches[id]?.isCancelled ?? true) }

    /// Records a create request.
    mutating func didRequest(_ watch: WatchOracle) { requested.append(watch) }

    /// Records a cancel request.
    mutating func didRequestCancel(_ id: Int64) { watches[id]?.isCancelRequested = true }

    mutating func received(
        _ response: Etcdserverpb_WatchResponse, model: Model, users: UserHistory = UserHistory()
    ) throws(Violation) {
        if response.created {
            guard !requested.isEmpty else {
                throw Violation("WatchOracle", "a watch was created without a request")
            }
            var watch = requested.removeFirst()
            guard response.watchID >= 0 else {
                let isDenied =
                    watch.mayBeDenied(response.cancelReason, since: watch.usersFloor, users)
                    || response.cancelReason == EtcdError.noLeader.watchReason
                guard response.canceled,
                    isDenied || watch.options.isEmpty || isTaken(watch.options.id)
                else {
                    throw Violation("WatchOracle", "a watch was rejected without a reason")
                }
                return
            }
            guard watch.options.id == 0 || watch.options.id == response.watchID,
                !watch.options.isEmpty
            else {
                throw Violation(
                    "WatchOracle",
                    "watch \(response.watchID) should have ID \(watch.options.id) or be rejected")
            }
            try watch.received(response, model: model, users: users)
            guard !isTaken(response.watchID) else {
                throw Violation("WatchOracle", "two watches have the ID \(response.watchID)")
            }
            watches[response.watchID] = watch
            return
        }
        // This is the response to a progress request, which covers the whole stream.
        if response.watchID == -1, !response.canceled, response.events.isEmpty {
            for id in watches.keys.sorted() where !watches[id]!.isCancelled {
                try watches[id]!.noteProgress(response.header.revision, model)
            }
            return
        }
        guard watches[response.watchID] != nil else {
            throw Violation("WatchOracle", "a response for the unknown watch \(response.watchID)")
        }
        try watches[response.watchID]!.received(response, model: model, users: users)
    }

    /// Checks at the end of a run that every watch has received every event.
    func checkComplete(_ model: Model, _ users: UserHistory = UserHistory()) throws(Violation) {
        for watch in active { try watch.checkComplete(model, users) }
    }
}
