import Logging
import MartletServiceProcess
import NIOCore

/// Logs what a starting member is waiting for, first after a second and then once a minute.
struct WaitingNotice {
    private static let firstDelay = TimeAmount.seconds(1)
    private static let repetition = TimeAmount.seconds(60)

    let probes: StartupProbes
    private let logger: Logger
    private var text = ""
    private var due = NIODeadline.distantFuture

    init(probes: StartupProbes, logger: Logger) {
        self.probes = probes
        self.logger = logger
    }

    mutating func update(_ level: Logger.Level, _ text: String) {
        let now = NIODeadline.now()
        if text != self.text {
            self.text = text
            probes.waiting(text)
            due = min(due, now + Self.firstDelay)
        }
        guard now >= due else { return }
        due = now + Self.repetition
        logger.log(level: level, "\(text)")
        // Report readiness. Otherwise systemd would time out the startup, and an operator who
        // starts the machines one by one would never reach the next.
        ServiceManager.notify("READY=1", "STATUS=\(text)")
    }
}
