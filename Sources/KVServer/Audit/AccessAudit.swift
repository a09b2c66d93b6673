import MartletJSONCoding
import NIOCore

/// Records the accesses that change nothing, and that only this member sees: logins and the
/// downloads of snapshots.
final class AccessAudit {
    private let log: AuditLog
    private let loop: any EventLoop
    private var logins: LoginTally = LoginTally()
    private var intervalEnd: Scheduled<Void>?

    init(_ log: AuditLog, loop: any EventLoop) {
        self.log = log
        self.loop = loop
    }

    /// - Parameter user: empty for an unknown name.
    func login(of user: [UInt8], from address: SocketAddress?, hasFailed: Bool) {
        if logins.isEmpty {
            let guarded: NIOLoopBound<AccessAudit> = NIOLoopBound(self, eventLoop: loop)
            intervalEnd = loop.scheduleTask(in: .seconds(LoginTally.intervalSeconds)) {
                guarded.value.flush()
            }
        }
        let source = LoginTally.Source(
            hasFailed: hasFailed, user: user, host: address?.ipAddress ?? "")
        if logins.add(source) { add(source, count: 1) }
    }

    func download(by user: [UInt8], from address: SocketAddress?) {
        log.add(access: Self.fields("snapshot save", by: user, from: address?.ipAddress ?? ""))
    }

    /// Writes the counts of repeated logins.
    func flush() {
        intervalEnd?.cancel()
        for (source, count) in logins.takeRepeats() { add(source, count: count) }
    }

    private func add(_ source: LoginTally.Source, count: Int64) {
        let name: String = source.hasFailed ? "failed login" : "login"
        log.add(
            access: Self.fields(name, by: source.user, from: source.host)
                + (count > 1 ? [("count", .integer(count))] : []))
    }

    private static func fields(_ name: String, by user: [UInt8], from host: String) -> [(
        String, JSON
    )] {
        [("user", AuditLine.text(user)), ("from", .string(host)), ("change", .string(name))]
    }
}
