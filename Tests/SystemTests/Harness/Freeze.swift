import Foundation
import MartletProcessSupport

/// Stops a process. Its threads keep running after `kill`, until one of them takes the signal.
func freeze(_ process: Int32) async throws {
    kill(process, SIGSTOP)
    try await eventually("process \(process) has stopped") {
        let status = try FileHandle(forReadingFrom: URL(filePath: "/proc/\(process)/stat"))
        return String(decoding: status.availableData, as: UTF8.self).contains(") T ")
    }
}
