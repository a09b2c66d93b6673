import ArgumentParser
import ClientCommand
import ConsulRecords
import FoundationEssentials
import JSONCoding
import KVClient

/// `kvctl locks`.
struct LocksCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "locks", abstract: "List the locks of Consul clients, and who holds them.",
        discussion: """
            A lock is `held` while its session is alive, and `ending` until an agent has released \
            it. It is then `delayed` for the session's lock delay.

              kvctl locks
              kvctl locks vault/
            """)

    @Argument(help: "List only the keys with this prefix.")
    var prefix: String = ""

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let locks: [ConsulLock] = try await ConsulLock.read(
            under: prefix.rawBytes, globals.makeClient())
        Output.write(globals.printer.locks(locks))
        guard globals.writeOut != .json else { return }
        if locks.isEmpty {
            Output.note(
                "kvctl: no Consul client holds a lock"
                    + (prefix.isEmpty ? "" : " under \(prefix.shellQuoted)"))
        }
        Output.note(
            "kvctl: for a `kvctl lock`, this lists the holder, then the waiters: "
                + "kvctl get --prefix NAME/ --keys-only --sort-by create")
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
        return locks.sorted { $0.key.lexicographicallyPrecedes($1.key) }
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
    /// One row for each lock.
    func locks(_ locks: [ConsulLock]) -> [UInt8] {
        let names: [String] = ["key", "state", "node", "name", "ttl", "session"]
        let rows: [[String]] = locks.map { lock in
            [
                String(validating: lock.key, as: UTF8.self) ?? cell(lock.key), lock.state.rawValue,
                lock.session?.node ?? "", lock.session?.name ?? "", lock.session?.ttl ?? "",
                lock.sessionID,
            ]
        }
        if format == .json {
            return jsonLine(.array(rows.map { .object(Array(zip(names, $0.map(JSON.string)))) }))
        }
        return rows.isEmpty ? [] : columns(names.map { $0.uppercased() }, rows)
    }
}
