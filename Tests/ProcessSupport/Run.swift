import Foundation
import Testing

/// Runs a program to completion. After `limitSeconds` it is killed, and the test fails.
package func run(
    _ program: String, _ arguments: [String], environment: [String: String] = [:],
    input: String? = nil, limitSeconds: Int = hangLimitSeconds
) throws -> (output: String, errors: String, code: Int32) {
    ForeignTool.checkDeclared(program)
    let process = Process()
    process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
    process.arguments = [program] + arguments
    process.environment = ProcessInfo.processInfo.environment.merging(environment) { $1 }
    let output = Pipe()
    let errors = Pipe()
    process.standardOutput = output
    process.standardError = errors
    if let input {
        let pipe = Pipe()
        process.standardInput = pipe
        try process.run()
        pipe.fileHandleForWriting.write(Data(input.utf8))
        try pipe.fileHandleForWriting.close()
    } else {
        process.standardInput = FileHandle.nullDevice
        try process.run()
    }
    let identifier = process.processIdentifier
    let reaper = DispatchWorkItem { kill(identifier, SIGKILL) }
    let deadline: DispatchTime = .now() + .seconds(limitSeconds)
    DispatchQueue.global().asyncAfter(deadline: deadline, execute: reaper)
    defer { reaper.cancel() }
    let outputData = output.fileHandleForReading.readDataToEndOfFile()
    let errorData = errors.fileHandleForReading.readDataToEndOfFile()
    process.waitUntilExit()
    // Otherwise a hang would pass for the failure that a test expects.
    if .now() >= deadline { Issue.record("\(program) has hung: \(arguments)") }
    return (
        String(decoding: outputData, as: UTF8.self), String(decoding: errorData, as: UTF8.self),
        process.terminationStatus
    )
}
