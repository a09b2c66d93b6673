import ArgumentParser
import Glibc
import KVClient
import KVDiscovery
import MartletChanges
import MartletClientCommand
import MartletSettings

/// Lists the names from the cluster that can complete a command line, for `CompletionScript`.
enum NameCompletion {
    private static let timeLimitMicroseconds: UInt32 = 800_000
    /// The client gives each endpoint a share of this, so a frozen one leaves time for the next.
    private static let requestTimeout: Duration = .seconds(1)
    private static let maxNames: Int = 1_000

    /// Fails only if the line takes no name at the cursor.
    ///
    /// - Parameter arguments: the text before and after the cursor. Bash adds the part that it will
    ///   replace, and gets replacements instead of names.
    static func run(_ arguments: [String]) async -> Int32 {
        guard arguments.count >= 2 else { return ExitStatus.usage }
        let line = ShellLine(arguments[0])
        guard
            let position = NamePosition(
                of: line.lastWord, after: Array(line.finishedWords.dropFirst()))
        else { return ExitStatus.failure }
        // Unlike cancellation, this also ends a name lookup or a read of a file.
        signal(SIGALRM) { _ in _exit(ExitStatus.success) }
        ualarm(timeLimitMicroseconds, 0)
        let words: [String] = ShellLine(arguments[0] + arguments[1] + " ").finishedWords
        let found: [[UInt8]] = (try? await names(at: position, in: words)) ?? []
        let typed: [UInt8] = position.typed.rawBytes
        let names: [[UInt8]] = found.filter { $0.starts(with: typed) }
        var text = TextBuilder()
        // The last name keeps the shell from completing more than all names have in common.
        for name in names.dropLast().prefix(maxNames - 1) + names.suffix(1)
        where isSafe(name, after: typed) {
            let rest: ArraySlice<UInt8> = name.dropFirst(typed.count)
            text.line(arguments.count > 2 ? line.continuing(arguments[2], with: rest) : name)
        }
        ualarm(0, 0)
        Output.write(text.bytes)
        return ExitStatus.success
    }

    /// Other users choose the names. None may control the terminal, or pass for a flag.
    private static func isSafe(_ name: [UInt8], after typed: [UInt8]) -> Bool {
        guard let text = String(validating: name, as: UTF8.self) else { return false }
        let beginsFlag: Bool = typed.isEmpty && name.first == UInt8(ascii: "-")
        return !name.isEmpty && !beginsFlag && TerminalLines.escaped(text) == text
    }

    private static func makeClient(_ words: [String]) throws -> KVClient {
        let home: String = EnvironmentDefaults.environment("HOME") ?? "~"
        let flags: [String] = ArgumentRewriting.globals(in: words).map {
            $0.hasPrefix("~/") ? home + $0.dropFirst() : $0
        }
        var globals: GlobalOptions = try .parse(flags)
        globals.connection.commandTimeout = DurationArgument(requestTimeout)
        // This fails where making the client would prompt.
        _ = try globals.connection.user(globals.connection.environmentDefaults()) {
            _ throws(CommandFailure) in throw CommandFailure("the password is missing")
        }
        return try globals.makeClient()
    }

    private static func names(at position: NamePosition, in words: [String]) async throws
        -> [[UInt8]]
    {
        var client: KVClient { get throws { try makeClient(words) } }
        switch position.kind {
        case .flag(let flags): return flags.map(\.rawBytes)
        case .key: return try await children(of: position.typed.rawBytes, client)
        case .lease:
            return try await client.leaseList().leases.map(\.id).sorted().map {
                LeaseText.hex($0).rawBytes
            }
        case .member:
            return try await client.memberList(linearizable: false).members.map(\.name.rawBytes)
        case .application: return try await directories(in: ApplicationKeys.root, client)
        case .service: return try await services(instanceKeys(words), client)
        case .user: return try await client.userList().users.map(\.rawBytes)
        case .role: return try await client.roleList().roles.map(\.rawBytes)
        }
    }

    private static func instanceKeys(_ words: [String]) -> InstanceKeys {
        let parts: [Substring] = words.flatMap { $0.split(separator: "=", maxSplits: 1) }
        let prefix: Substring? = parts.drop { $0 != "--instances" }.dropFirst().first
        return prefix.map { InstanceKeys(prefix: String($0)) } ?? InstanceKeys()
    }

    /// Unlike `ServiceCatalog`, this reads no instances, which takes too long in a large fleet.
    private static func services(_ keys: InstanceKeys, _ client: KVClient) async throws -> [[UInt8]]
    {
        var names: Set<[UInt8]> = []
        for root in [keys.prefix, keys.outOfServicePrefix] {
            names.formUnion(try await directories(in: root.rawBytes, client))
        }
        return names.filter { $0.first != UInt8(ascii: ".") }
            .sorted { $0.lexicographicallyPrecedes($1) }
    }

    private static func directories(in root: [UInt8], _ client: KVClient) async throws -> [[UInt8]]
    {
        try await children(of: root, client).compactMap { child in
            let rest: ArraySlice<UInt8> = child.dropFirst(root.count)
            return rest.firstIndex(of: KeyPathMapping.slash).map { Array(rest[..<$0]) }
        }
    }

    /// The keys up to the next slash. A user who may not list them is led to their own prefixes.
    private static func children(of prefix: [UInt8], _ client: KVClient) async throws -> [[UInt8]] {
        var names: [[UInt8]] = []
        var listing = DirectoryListing(client, prefix: prefix)
        do {
            try await listing.read { names.append($0) }
        } catch let error as KVClientError where error.kind == .refused(.permissionDenied) {
            return try await client.readableRanges(under: prefix).map(\.start)
        }
        return names
    }
}
