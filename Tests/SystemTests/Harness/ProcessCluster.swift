import Foundation
import MartletProcessSupport
import Testing

/// Real kvserver processes on free loopback ports, with a temporary directory that is removed on
/// deinitialization.
final class ProcessCluster {
    let directory: URL
    let clientPorts: [Int]
    let peerPorts: [Int]
    private var processes: [Process?]
    let extraArguments: [String]
    /// A wrapper command. The server's path and arguments are appended to it.
    private let launcher: [String]
    /// Environment variables that the processes get in addition to the test's own.
    var environment: [String: String] = [:]

    /// Makes a single member serve at once, instead of first waiting to be contacted by an existing
    /// cluster.
    static let withoutWaiting = "--initial-cluster-wait=false"

    /// Four times the default election timeout, and with it the request timeout, for a test that
    /// must keep its leader while members are overloaded or paused.
    static let slowElections = "--election-timeout=4000"

    /// An election timeout that no test outlasts.
    static let withoutElectionTimeout = "--election-timeout=\(beyondHangLimitSeconds * 1_000)"

    static func program(_ name: String) -> URL { builtProgram(name) }

    /// The RAM disk, if it has this much space. A container's has only 64 MB by default.
    static func ramDisk(freeBytes: UInt) -> URL? {
        var numbers = statvfs()
        let path = "/dev/shm"
        guard statvfs(path, &numbers) == 0, numbers.f_bavail * numbers.f_frsize > freeBytes else {
            return nil
        }
        return URL(fileURLWithPath: path)
    }

    /// - Parameters:
    ///   - parent: Where to create the directory. Defaults to the system's temporary directory.
    ///   - peerPorts: The members' peer ports. Defaults to free ports.
    init(
        size: Int, in parent: URL? = nil, extraArguments: [String] = [], launcher: [String] = [],
        peerPorts: [Int]? = nil
    ) throws {
        directory = (parent ?? FileManager.default.temporaryDirectory)
            .appendingPathComponent("martlet-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        let ports = try Ports.free(2 * size)
        clientPorts = Array(ports[..<size])
        self.peerPorts = peerPorts ?? Array(ports[size...])
        processes = Array(repeating: nil, count: size)
        self.extraArguments = extraArguments
        self.launcher = launcher
    }

    /// Starts a cluster, and waits until every member serves. A test that must act before or
    /// between the starts creates the cluster with `init` instead.
    static func started(
        size: Int, in parent: URL? = nil, extraArguments: [String] = [], launcher: [String] = [],
        environment: [String: String] = [:]
    ) async throws -> ProcessCluster {
        let cluster = try ProcessCluster(
            size: size, in: parent, extraArguments: extraArguments, launcher: launcher)
        cluster.environment = environment
        try await cluster.startAllAndWait()
        return cluster
    }

    deinit {
        for process in processes {
            if let process, process.isRunning { kill(process.processIdentifier, SIGKILL) }
        }
        for process in processes { process?.waitUntilExit() }
        try? FileManager.default.removeItem(at: directory)
    }

    func dataDirectory(_ position: Int) -> String {
        directory.appendingPathComponent("n\(position)").path
    }

    func log(_ position: Int) -> String {
        let file = directory.appendingPathComponent("n\(position).log")
        return (try? String(contentsOf: file, encoding: .utf8)) ?? ""
    }

    var endpoints: String {
        clientPorts.map { "127.0.0.1:\($0)" }.joined(separator: ",")
    }

    func arguments(_ position: Int) -> [String] {
        let members = peerPorts.enumerated()
            .map { "n\($0.offset)=http://127.0.0.1:\($0.element)" }.joined(separator: ",")
        return [
            "--name", "n\(position)", "--data-dir", dataDirectory(position),
            "--listen-client-urls", "http://127.0.0.1:\(clientPorts[position])",
            "--listen-peer-urls", "http://127.0.0.1:\(peerPorts[position])",
            "--initial-cluster", members,
        ] + (clientPorts.count == 1 ? [Self.withoutWaiting] : []) + extraArguments
    }

    /// - Parameter arguments: Replaces the member's default arguments.
    func start(_ position: Int, _ arguments: [String]? = nil) throws {
        let process = Process()
        let command =
            launcher + [Self.program("kvserver").path] + (arguments ?? self.arguments(position))
        process.executableURL = URL(fileURLWithPath: command[0])
        process.arguments = Array(command.dropFirst())
        process.environment = ProcessInfo.processInfo.environment.merging(environment) { $1 }
        let file = directory.appendingPathComponent("n\(position).log")
        if !FileManager.default.fileExists(atPath: file.path) {
            try #require(FileManager.default.createFile(atPath: file.path, contents: nil))
        }
        let handle = try FileHandle(forWritingTo: file)
        handle.seekToEndOfFile()
        process.standardError = handle
        process.standardOutput = handle
        try process.run()
        processes[position] = process
    }

    func startAll() throws { for position in processes.indices { try start(position) } }

    func startAllAndWait() async throws {
        try startAll()
        try await waitUntilServing()
    }

    /// Waits until every member serves a linearizable read and has the client URLs of all members.
    func waitUntilServing() async throws {
        for (position, port) in clientPorts.enumerated() {
            let deadline = ContinuousClock.now + hangLimit
            while true {
                if let client = try? await RawClient.connect(port: port) {
                    let response = try? await client.all(prefix: "no such key")
                    let announced = try? await client.announcedMembers()
                    await client.connection.close()
                    if response != nil, announced == clientPorts.count { break }
                }
                try #require(
                    ContinuousClock.now < deadline,
                    "n\(position) is not serving, and \(state(position)): \(log(position))")
                // There is no notification when a process starts to listen, so poll.
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    func isRunning(_ position: Int) -> Bool { processes[position]?.isRunning ?? false }

    /// Distinguishes a member that hangs from one that has died without a message.
    private func state(_ position: Int) -> String {
        guard let process = processes[position] else { return "was not started" }
        guard !process.isRunning else { return "is alive as process \(process.processIdentifier)" }
        let cause: String = process.terminationReason == .exit ? "exit code" : "signal"
        return "has ended with \(cause) \(process.terminationStatus)"
    }

    /// A member's resident set size in bytes.
    func residentBytes(_ position: Int) throws -> Int {
        try Self.residentBytes(of: processIdentifier(position))
    }

    func processIdentifier(_ position: Int) throws -> Int32 {
        try #require(processes[position]).processIdentifier
    }

    static func residentBytes(of process: Int32) throws -> Int {
        let status = try String(contentsOfFile: "/proc/\(process)/status", encoding: .utf8)
        let line = try #require(status.split(separator: "\n").first { $0.hasPrefix("VmRSS:") })
        let kibibytes = try #require(line.split(whereSeparator: \.isWhitespace).dropFirst().first)
        return try #require(Int(kibibytes)) * 1_024
    }

    /// Waits for a member to exit and returns its exit code, or nil if it hangs.
    func exitCode(_ position: Int) async throws -> Int32? {
        guard let process = processes[position] else { return nil }
        let deadline = ContinuousClock.now + hangLimit
        while process.isRunning {
            if ContinuousClock.now > deadline { return nil }
            // Poll, because waiting for a process has no timeout.
            try await Task.sleep(for: .milliseconds(20))
        }
        processes[position] = nil
        return process.terminationStatus
    }

    /// Sends SIGKILL and waits for the process to exit.
    func kill9(_ position: Int) {
        guard let process = processes[position] else { return }
        kill(process.processIdentifier, SIGKILL)
        process.waitUntilExit()
        processes[position] = nil
    }

    /// Sends SIGTERM and returns the exit code.
    func terminate(_ position: Int) -> Int32? {
        guard let process = processes[position] else { return nil }
        process.terminate()
        process.waitUntilExit()
        processes[position] = nil
        return process.terminationStatus
    }
}
