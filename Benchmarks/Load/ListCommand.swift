import ArgumentParser
import EtcdWire
import NIOCore

/// Lists keys in pages, as Kubernetes does.
struct ListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists the first keys of `fill` in pages, all at the first page's revision.",
        discussion: "The latency is that of a whole list. Every page's count is verified.")

    @OptionGroup var serverOptions: ServerOptions
    @Option(help: "The range ends before the key with this number.")
    var keys: Int = 100_000
    @Option(help: "Keys in a page.")
    var pageKeys: Int64 = 500
    @Option(help: "How often the range is listed.")
    var lists: Int = 3

    func validate() throws {
        guard keys > 0, pageKeys > 0, lists > 0 else {
            throw ValidationError("--keys, --page-keys and --lists must be above 0")
        }
    }

    func run() async throws {
        let server = try serverOptions.server
        let report = try await ListLoad.run { [self] loop in ListLoad(self, server, on: loop) }
        try report.finish()
    }
}

/// One connection that requests each page after the previous one has arrived.
private final class ListLoad: Load {
    private let command: ListCommand
    private let server: Server
    private let loop: any EventLoop
    private var done: ((Result<Report, LoadError>) -> Void)?
    private var request = RangeRequest()
    private var response: [UInt8] = []
    /// The count that the next page must report; nil for the first.
    private var remaining: Int64?
    private var listStart: NIODeadline = .now()
    private var latencies = Latencies()

    init(_ command: ListCommand, _ server: Server, on loop: any EventLoop) {
        self.command = command
        self.server = server
        self.loop = loop
    }

    func start(done: @escaping (Result<Report, LoadError>) -> Void) {
        self.done = done
        LoadConnection.connect(number: 0, to: server, on: loop, receiver: self)
    }

    func open(_ connection: LoadConnection) {
        request.key = Requests.key(0)[...]
        request.rangeEnd = Requests.key(command.keys)[...]
        request.limit = command.pageKeys
        request.revision = 0
        remaining = nil
        listStart = .now()
        send(on: connection)
    }

    private func send(on connection: LoadConnection) {
        var message: [UInt8] = []
        request.encode(into: &message)
        connection.call(Work.range.path, message, tag: 0)
    }

    func receive(
        _ message: [UInt8], tag: UInt64, at time: NIODeadline, on connection: LoadConnection
    ) {
        response = message
    }

    func finish(tag: UInt64, failure: String?, on connection: LoadConnection) {
        guard failure == nil, let page = try? Page(response[...]) else {
            return lose(connection, reason: failure ?? "a page is malformed")
        }
        let rest = page.count - page.keyCount
        guard page.keyCount > 0, page.count == remaining ?? page.count, page.more == (rest > 0)
        else {
            return lose(connection, reason: "a page counts \(page.count), not \(remaining ?? 0)")
        }
        if page.more {
            if request.revision == 0 { request.revision = page.revision }
            request.key = page.lastKey + [0]
            remaining = rest
            return send(on: connection)
        }
        latencies.add(from: listStart, to: .now())
        guard latencies.microseconds.count == command.lists else { return open(connection) }
        connection.close()
        done?(.success(Report(succeeded: command.lists, latency: latencies.summary)))
        done = nil
    }

    func lose(_ connection: LoadConnection, reason: String) {
        done?(.failure(LoadError(description: reason)))
        done = nil
    }
}

/// The fields of a `RangeResponse` that paging needs, read in place.
private struct Page {
    var revision: Int64 = 0
    var keyCount: Int64 = 0
    var lastKey: ArraySlice<UInt8> = []
    var more: Bool = false
    var count: Int64 = 0

    init(_ message: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(message)
        var header: ArraySlice<UInt8> = []
        var last: ArraySlice<UInt8> = []
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: header = try reader.readBytes(tag)
            case 2:
                last = try reader.readBytes(tag)
                keyCount += 1
            case 3: more = try reader.readBool(tag)
            case 4: count = try reader.readInt64(tag)
            default: try reader.skip(tag)
            }
        }
        reader = WireReader(header)
        while let tag = try reader.nextTag() {
            if tag.fieldNumber == 3 {
                revision = try reader.readInt64(tag)
            } else {
                try reader.skip(tag)
            }
        }
        reader = WireReader(last)
        if let tag = try reader.nextTag() { lastKey = try reader.readBytes(tag) }
    }
}
