import Foundation
import MartletProcessSupport
import Testing

/// A program that runs in the background during a test, with its output in files. It counts as
/// running until its child processes have exited too.
final class BackgroundCommand {
    private let process = Process()
    private let outputFile: URL
    private let errorFile: URL

    init(
        _ program: URL, _ arguments: [String], in folder: URL,
        environment: [String: String] = [:]
    ) throws {
        ForeignTool.checkDeclared(program.path == "/usr/bin/env" ? arguments[0] : program.path)
        let name = UUID().uuidString
        outputFile = folder.appendingPathComponent("\(name).out")
        errorFile = folder.appendingPathComponent("\(name).err")
        process.executableURL = program
        process.arguments = arguments
        process.environment = ProcessInfo.processInfo.environment.merging(environment) { $1 }
        process.standardInput = FileHandle.nullDevice
        process.standardOutput = try Self.handle(outputFile)
        process.standardError = try Self.handle(errorFile)
        try process.run()
    }

    deinit {
        if process.isRunning { kill(process.processIdentifier, SIGKILL) }
        process.waitUntilExit()
    }

    private static func handle(_ file: URL) throws -> FileHandle {
        try #require(FileManager.default.createFile(atPath: file.path, contents: nil))
        return try FileHandle(forWritingTo: file)
    }

    var output: String { (try? String(contentsOf: outputFile, encoding: .utf8)) ?? "" }
    var errors: String { (try? String(contentsOf: errorFile, encoding: .utf8)) ?? "" }
    var isRunning: Bool { process.isRunning }

    func send(_ signal: Int32) { kill(process.processIdentifier, signal) }

    /// Waits for the program to exit, and returns its exit code.
    func exitCode() async throws -> Int32 {
        try await eventually("the program exits") { !self.process.isRunning }
        return process.terminationReason == .exit
            ? process.terminationStatus : 128 + process.terminationStatus
    }
}
