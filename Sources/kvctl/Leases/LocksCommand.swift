import ArgumentParser
import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletConsulRecords
import MartletJSONCoding
import MartletSettings

/// `kvctl locks`.
struct LocksCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "locks", abstract: "List locks, and who holds them.",
        discussion: """
            With a name, shows the holder and the waiters of each lock or election at or under it, \
            in order, and their fencing tokens.

            The locks of Consul clients need no name. Such a lock is `held` while its session is \
            alive, and `ending` until an agent has released \
            it. It is then `delayed` for the session's lock delay.

              kvctl locks backups/nightly
              kvctl locks vault/
            """)

    @Argument(help: "A lock's name, or a key prefix.")
    var prefix: String = ""

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let client: KVClient = try globals.makeClient()
        var denial: KVClientError?
        // A user may have the permissions for one kind only.
        func permitted<Value>(_ read: () async throws -> Value) async throws -> Value? {
            do { return try await read() } catch let error as KVClientError {
                guard error.kind == .refused(.permissionDenied), denial == nil, !prefix.isEmpty
                else { throw error }
                denial = error
                return nil
            }
        }
        let consulLocks: [ConsulLock]? = try await permitted {
            try await ConsulLock.read(under: prefix.rawBytes, client)
        }
        let queue: LockQueue =
            try await permitted {
                prefix.isEmpty ? LockQueue() : try await LockQueue.read(prefix.rawBytes, client)
            } ?? LockQueue()
        if consulLocks == nil, queue.entries.isEmpty {
            if try await !mayNameConsulLock(queue, client) { denial = nil }
            // A script would take an empty list for a free Consul lock.
            if let denial, globals.writeOut == .json { throw denial }
        }
        let locks: [ConsulLock] = consulLocks ?? []
        let isEmpty: Bool = locks.isEmpty && queue.entries.isEmpty
        Output.write(globals.printer.locks(locks, queue.entries))
        if locks.isEmpty { noteBlockers(of: queue) }
        if let denial, isEmpty {
            return Output.note("kvctl: no lock that you may read is held; others may be: \(denial)")
        }
        guard globals.writeOut != .json else { return }
        if prefix.isEmpty {
            if locks.isEmpty { Output.note("kvctl: no Consul client holds a lock") }
            Output.note("kvctl: for other locks and elections, run: kvctl locks NAME")
        } else if isEmpty, queue.blockers.isEmpty {
            Output.note("kvctl: no lock is held at or under \(prefix.shellQuoted)")
            await LockHolder.noteTwin(of: prefix, client)
        }
    }

    /// A Consul lock is always on an existing key.
    private func mayNameConsulLock(_ queue: LockQueue, _ client: KVClient)
        async throws(KVClientError) -> Bool
    {
        if prefix.hasSuffix("/") { return queue.hasData }
        do throws(KVClientError) {
            return try await client.get(prefix.rawBytes) != nil
        } catch {
            // The permission for a lock's queue does not cover the key of its name.
            guard error.kind == .refused(.permissionDenied) else { throw error }
            return false
        }
    }

    private func noteBlockers(of queue: LockQueue) {
        for (lock, key) in queue.blockers {
            Output.note(
                "kvctl: the key \(String(rawBytes: key).shellQuoted) is data, and blocks the lock "
                    + "\(String(rawBytes: lock).shellQuoted) for as long as it exists; give the lock a "
                    + "name of its own")
        }
    }
}

/// A key that cannot be acquired at present.
struct ConsulLock {
    enum State: String {
        case held, ending, delayed
    }

    private static let keysPerRequest: Int = 128

    let key: Data
    let state: State
    var sessionID: String = ""
    /// Nil once the session's key is gone.
    var session: SessionRecord?

    /// In key order.
    static func read(under prefix: [UInt8], _ client: KVClient) async throws -> [ConsulLock] {
        let records: [Etcd.KeyValue] = try await client.state(
            of: .prefix(ConsulKeys.locks + prefix)
        ).pairs
        let holders: [(record: Etcd.KeyValue, key: Data, holder: LockRecord.Holder)] =
            records.compactMap { record in
                LockRecord(record).owner.map {
                    (record, Data(record.key.dropFirst(ConsulKeys.locks.count)), $0)
                }
            }
        let keys: [Data: Etcd.KeyValue] = try await get(
            holders.map { Array($0.key) }, keysOnly: true, client)
        let living: [Data: Etcd.KeyValue] = try await get(
            Array(Set(holders.flatMap(\.holder.livenessKeys))), keysOnly: false, client)
        var locks: [ConsulLock] = []
        for (record, key, holder) in holders {
            guard let pair = keys[key], LockRecord(record, of: pair) != nil else { continue }
            let isAlive: Bool = holder.livenessKeys.allSatisfy { living[Data($0)] != nil }
            locks.append(
                ConsulLock(
                    key: key, state: isAlive ? .held : .ending, sessionID: holder.session,
                    session: living[Data(ConsulKeys.session(holder.session))].map(
                        SessionRecord.init)))
        }
        locks += try await client.state(of: .prefix(ConsulKeys.delays + prefix)).pairs.map {
            ConsulLock(key: Data($0.key.dropFirst(ConsulKeys.delays.count)), state: .delayed)
        }
        return locks.sorted { $0.key.precedes($1.key) }
    }

    private static func get(
        _ keys: [[UInt8]], keysOnly: Bool, _ client: KVClient
    ) async throws -> [Data: Etcd.KeyValue] {
        var found: [Data: Etcd.KeyValue] = [:]
        for start in stride(from: 0, to: keys.count, by: keysPerRequest) {
            let ranges: [KeyRange] = keys[start...].prefix(keysPerRequest).map(KeyRange.key)
            for response in try await client.readTogether(ranges, keysOnly: keysOnly).responses {
                for pair in response.responseRange.kvs { found[pair.key] = pair }
            }
        }
        return found
    }
}

extension Printer {
    /// One row for each Consul lock, and for each holder or waiter of other locks.
    func locks(_ locks: [ConsulLock], _ queue: [LockQueue.Entry]) -> [UInt8] {
        let names: [String] = ["key", "state", "node", "name", "ttl", "session"]
        let rows: [[String]] = locks.map { lock in
            [
                String(validating: lock.key, as: UTF8.self) ?? cell(lock.key), lock.state.rawValue,
                lock.session?.node ?? "", lock.session?.name ?? "", lock.session?.ttl ?? "",
                lock.sessionID,
            ]
        }
        let queueNames: [String] = ["key", "state", "token", "node", "pid", "proposal"]
        let queueRows: [[String]] = queue.map { pair, isHolder in
            let owner: ProcessIdentity? = ProcessIdentity.of(pair)
            return [
                String(validating: pair.key, as: UTF8.self) ?? cell(pair.key),
                isHolder ? "held" : "waiting",
                "\(pair.createRevision)", owner?.host ?? "", owner.map { "\($0.pid)" } ?? "",
                owner == nil
                    ? String(validating: pair.value, as: UTF8.self) ?? cell(pair.value) : "",
            ]
        }
        let tables: [(names: [String], rows: [[String]])] = [
            (names, rows), (queueNames, queueRows),
        ]
        guard format == .json else {
            return tables.flatMap { $1.isEmpty ? [] : columns($0.map { $0.uppercased() }, $1) }
        }
        let objects: [JSON] = tables.flatMap { own, rows in
            rows.map { JSON.object(Array(zip(own, $0.map(JSON.string)))) }
        }
        return jsonLine(.array(objects))
    }
}
