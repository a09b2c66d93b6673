import EtcdMessages
import EtcdWire
import MartletRaftCore
import MartletReplica

/// The watch clients. Each has one stream with one or more watches.
extension SimulationRun {
    func watcherActs(_ position: Int) {
        guard phase != .quiet else { return }
        schedule(.watcher(position), in: clients.random.draw(UInt64(100_000)...3_000_000))
        let watcher = clients.watchers[position]
        if !watcher.isOpen || watcher.oracle.active.isEmpty || !reachable.contains(watcher.member) {
            openStream(position)
            return
        }
        switch clients.random.index(9) {
        case 0, 1:
            clients.watchers[position].isPaused.toggle()
            deliver(
                watcher.isPaused
                    ? .watchResumed(watcher.stream) : .watchPaused(watcher.stream),
                to: members[watcher.member])
        case 2:
            closeStream(position)
            openStream(position)
        case 3, 4: send(.progress, on: position)
        case 5: ask(for: newWatch(), on: position)
        case 6:
            guard let id = clients.random.pick(watcher.oracle.watches.keys.sorted()) else { break }
            clients.watchers[position].oracle.didRequestCancel(id)
            send(.cancel(watchID: id), on: position)
        case 7 where clients.random.chance(500):
            // As at a graceful stop.
            deliver(.watchDismissed(watcher.stream, .stopped), to: members[watcher.member])
        default: break
        }
    }

    private func send(_ request: WatchRequest, on position: Int) {
        var body: [UInt8] = []
        request.encode(into: &body)
        let watcher = clients.watchers[position]
        deliver(.watch(watcher.stream, body, watcher.principal), to: members[watcher.member])
    }

    private func closeStream(_ position: Int) {
        let watcher = clients.watchers[position]
        guard watcher.isOpen else { return }
        clients.watchers[position].isOpen = false
        clients.watcherOfStream[watcher.stream] = nil
        deliver(.watchClosed(watcher.stream), to: members[watcher.member])
    }

    /// Records that a member has failed the stream, so that its client opens another.
    func streamEnded(_ stream: WatchStreamID) {
        guard let position = clients.watcherOfStream.removeValue(forKey: stream) else { return }
        clients.watchers[position].isOpen = false
    }

    /// Opens a stream, and either resumes the previous stream's watches or creates a new one.
    private func openStream(_ position: Int) {
        guard let target = clients.random.pick(reachable) else { return }
        let old = clients.watchers[position].oracle.active
        clients.watcherOfStream[clients.watchers[position].stream] = nil
        let stream = clients.newID()
        clients.watchers[position] = Clients.Watcher(
            member: target, stream: stream, isOpen: true,
            principal: clients.logIn(watcher: position))
        clients.watcherOfStream[stream] = position
        var count = 0
        for watch in old.prefix(4) {
            guard watch.next != nil, clients.random.chance(700) else { continue }
            ask(for: watch.resumed, on: position)
            count += 1
        }
        if count == 0 { ask(for: newWatch(), on: position) }
    }

    private func ask(for watch: WatchOracle, on position: Int) {
        var watch = watch
        watch.principal = clients.watchers[position].principal
        watch.usersFloor = clients.oracle.acknowledgedUsers
        clients.watchers[position].oracle.didRequest(watch)
        var create = WatchCreateRequest()
        create.key = watch.options.key[...]
        create.rangeEnd = watch.options.end[...]
        create.startRevision = watch.next ?? 0
        create.prevKV = watch.options.wantsPrevious
        create.filters = watch.options.filters
        create.watchID = watch.options.id
        create.fragment = watch.options.takesFragments
        create.progressNotify = clients.random.chance(500)
        let member = members[clients.watchers[position].member]
        log("watcher \(position) watches at n\(member.id) from revision \(create.startRevision)")
        send(.create(create), on: position)
    }

    private func newWatch() -> WatchOracle {
        func key() -> [UInt8] { Array("k\(clients.random.index(scenario.work.keys))".utf8) }
        var options: WatchOracle.Options
        switch clients.random.index(10) {
        case 0...3: options = .init(key: Array("k".utf8), end: [0])
        // An empty key means the smallest possible key.
        case 4: options = .init(key: [], end: [0])
        // About half of these ranges are empty.
        case 5, 6: options = .init(key: key(), end: key())
        default: options = .init(key: key(), end: [])
        }
        if clients.random.chance(200) { options.id = Int64(clients.random.draw(1...4)) }
        options.wantsPrevious = clients.random.chance(400)
        options.takesFragments = clients.random.chance(300)
        if clients.random.chance(100) { options.filters.insert(.noPut) }
        if clients.random.chance(100) { options.filters.insert(.noDelete) }
        let acknowledged = clients.oracle.acknowledged
        let start: Int64
        switch clients.random.index(4) {
        case 0: start = max(1, acknowledged - Int64(clients.random.draw(0...300)))
        case 1: start = acknowledged + Int64(clients.random.draw(0...20))
        default: start = 0
        }
        return WatchOracle(options, start: start)
    }

    func watchReceived(_ stream: WatchStreamID, _ message: [UInt8], from member: Member) {
        guard let position = clients.watcherOfStream[stream] else { return }
        guarded { () throws(Violation) in
            guard let response = try? Etcdserverpb_WatchResponse(serializedBytes: message) else {
                throw Violation("WatchOracle", "a watch response cannot be decoded")
            }
            let events = response.events.map { "\($0.kv.modRevision)" }
            let content: String =
                if response.created {
                    "created"
                } else if response.canceled {
                    "cancelled"
                } else {
                    "\(events)"
                }
            log(
                """
                watcher \(position) receives from n\(member.id) for watch \(response.watchID): \
                \(content) \
                at \(response.header.revision)
                """)
            try clients.watchers[position].oracle.received(
                response, model: clients.oracle.model, users: clients.oracle.users)
        }
    }
}
