import CMartletServiceProcess
import MartletClientCommand
// Dispatch sources are thread-safe, but not marked `Sendable`.
@preconcurrency import Dispatch
import Glibc
import MartletServiceProcess
import MartletSettings
import Synchronization

/// Passes the sd_notify(3) messages of commands on to systemd, as kvctl's own.
///
/// kvctl stays the unit's main process while commands come and go. systemd must therefore not learn
/// a command's process ID, or take its end for the end of the unit.
final class NotificationRelay: Sendable {
    /// Nil if no service manager listens.
    static let shared: NotificationRelay? = NotificationRelay()

    private static let withheldNames: Set<String> = [
        "MAINPID", "MAINPIDFD", "MAINPIDFDID", "NOTIFYACCESS", "STOPPING",
    ]
    /// systemd's own limit.
    private static let maxMessageBytes: Int = 4_096
    /// More than a socket's queue holds.
    private static let maxMessagesPerTurn: Int = 4_096
    private static let maxTreeDepth: Int = 256
    /// What a restarted program gets on top of `WatchdogSec=`: the default of `TimeoutStartSec=`.
    private static let startupMicroseconds: UInt64 = 90_000_000

    /// systemd does not watch a service that starts or stops, but it knows nothing of a restart.
    private enum Phase {
        case running, stopping, restarting
    }

    private struct State {
        var phase: Phase = .running
        var reportedMainProcess: pid_t?
    }

    /// The commands' `NOTIFY_SOCKET`.
    let name: String
    private let listener: Int32
    private let source: any DispatchSourceRead
    private let watchdogMicroseconds: UInt64? =
        EnvironmentDefaults.environment("WATCHDOG_USEC").flatMap { UInt64($0) }
        .flatMap { $0 > 0 && $0 < Int64.max ? $0 : nil }
    /// Its lock also keeps the messages in order.
    private let state: Mutex<State> = Mutex(State())

    private init?() {
        guard let manager = EnvironmentDefaults.environment(ServiceManager.socketVariable),
            manager.hasPrefix("/") || manager.hasPrefix("@")
        else { return nil }
        var text: [CChar] = Array(repeating: 0, count: MemoryLayout<sockaddr_un>.size)
        let file: (path: String, listener: Int32)? = Self.listenAtPath()
        listener = file?.listener ?? martlet_notify_listen(&text, text.count)
        guard listener >= 0 else {
            Output.printError(
                "cannot relay notifications to systemd: \(String(cString: strerror(errno)))")
            return nil
        }
        name = file?.path ?? String(rawCString: text)
        source = DispatchSource.makeReadSource(fileDescriptor: listener, queue: .global())
        source.setEventHandler { self.relayWaiting() }
        source.resume()
    }

    /// Puma and Sidekiq take the name for a path, so an abstract socket is the last resort.
    private static func listenAtPath() -> (path: String, listener: Int32)? {
        let runtime: [String] =
            EnvironmentDefaults.environment("RUNTIME_DIRECTORY")?.split(separator: ":").map(
                String.init) ?? []
        let temporary: String = EnvironmentDefaults.environment("TMPDIR") ?? ""
        // A command that drops root's privileges can still reach /run.
        for directory in ["/run"] + runtime + [temporary, "/tmp", "/dev/shm"]
        where directory.hasPrefix("/") {
            let path: String =
                "\(directory)/kvctl-notify-\(String(UInt64.random(in: 0 ... .max), radix: 16))"
            let listener: Int32 = martlet_notify_listen_at(path)
            guard listener >= 0 else { continue }
            atexit { if let relay = NotificationRelay.shared { unlink(relay.name) } }
            return (path, listener)
        }
        return nil
    }

    func commandWillStart() {
        state.withLock { if $0.phase == .stopping { enter(.restarting, &$0) } }
    }

    /// The grace period limits the time without a watchdog.
    func commandWillStop() { state.withLock { enter(.stopping, &$0) } }

    /// Delivers the last messages. A daemon that the command has named and left takes over the unit.
    func commandHasEnded() {
        relayWaiting()
        if let daemon = state.withLock({ $0.reportedMainProcess.take() }),
            Children.adopted().contains(daemon)
        {
            ServiceManager.notify("MAINPID=\(daemon)")
        }
    }

    private func enter(_ phase: Phase, _ state: inout State) {
        guard exchange(&state.phase, with: phase) != phase, let watchdogMicroseconds else { return }
        let limit: UInt64 =
            switch phase {
            case .running: watchdogMicroseconds
            case .stopping: 0
            case .restarting: watchdogMicroseconds + Self.startupMicroseconds
            }
        ServiceManager.notify("WATCHDOG_USEC=\(limit)")
    }

    private func relayWaiting() {
        for _ in 0..<Self.maxMessagesPerTurn {
            guard state.withLock({ relayNext(&$0) }) else { return }
        }
    }

    /// Returns whether there was a message.
    private func relayNext(_ state: inout State) -> Bool {
        var text: [UInt8] = Array(repeating: 0, count: Self.maxMessageBytes)
        var descriptors: [Int32] = Array(repeating: -1, count: Int(MARTLET_MAX_PASSED_DESCRIPTORS))
        let message: martlet_notification = martlet_notify_receive(
            listener, &text, text.count, &descriptors)
        guard message.length >= 0 else { return false }
        descriptors.removeSubrange(message.descriptor_count...)
        defer { for descriptor in descriptors { close(descriptor) } }
        guard Self.isTrusted(message) else { return true }

        var kept: [ArraySlice<UInt8>] = []
        var passed: [Int32] = descriptors
        for line in text[..<message.length].split(separator: UInt8(ascii: "\n")) {
            let key: ArraySlice<UInt8> = line.prefix { $0 != UInt8(ascii: "=") }
            let name = String(decoding: key, as: UTF8.self)
            if !Self.withheldNames.contains(name) { kept.append(line) }
            switch name {
            case "MAINPID":
                state.reportedMainProcess = pid_t(
                    String(decoding: line.dropFirst(key.count + 1), as: UTF8.self))
            case "MAINPIDFD": passed = []
            case "READY", "WATCHDOG", "WATCHDOG_USEC":
                if state.phase == .restarting { enter(.running, &state) }
            default: break
            }
        }
        if !kept.isEmpty {
            ServiceManager.send(Array(kept.joined(separator: "\n".utf8)), descriptors: passed)
        }
        return true
    }

    /// Anyone can write to the socket. Root and kvctl's user could signal kvctl anyway, and
    /// another user must be a command that has dropped its privileges.
    private static func isTrusted(_ message: martlet_notification) -> Bool {
        message.user == 0 || message.user == getuid()
            || sequence(first: message.process, next: ProcessStatus.parent).prefix(maxTreeDepth)
                .contains(getpid())
    }
}
