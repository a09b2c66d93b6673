import MartletFilePlanning

/// A service with a certificate, its key, a file of limits and a list of servers, and what happens
/// to it. The service cannot load a bad value, or a certificate and a key that differ.
struct FileCase {
    enum Layout: CaseIterable {
        case allWithCommand, keyWithoutCommand, keyFromWriteToFile
        /// The list belongs to a second service, whose command always succeeds.
        case listWithOtherCommand
        /// Another program reads the list by itself.
        case listWithoutCommand
    }

    enum Checks: CaseIterable {
        case none
        /// Like `nginx -t`, on every template or only on the certificate.
        case wholeOnAll, wholeOnCertificate
        /// The certificate and the limits each have a check of their staged file.
        case staged
        /// Passes whatever the files hold.
        case blind
        /// Rejects the first certificate, and nothing else.
        case expiry
    }

    enum Event: CaseIterable {
        case pair, certificate, key, badPair, badLimits, goodLimits, list, limitsAndList,
            badLimitsAndList
        /// One transaction, but the key's template has a `wait`.
        case pairWithWait
        /// Six changes of the list in six seconds, which exceed the start limit.
        case deployment
        /// New limits, after which the earlier ones stop working. No check notices that.
        case movedDatabase
        /// The next one or two runs of the command fail.
        case oneFailure, twoFailures
        case mistypedCommand, editedCommand, restart, listDuringRestart
        /// A bad value, and later a list, while the agent is stopped.
        case missedWrites
    }

    /// How far the agent gets between two events.
    enum Gap: CaseIterable {
        case noStep, threeSteps, oneSecond, allRetries
    }

    var layout: Layout
    var checks: Checks
    /// A restart has a start limit, and stops the service even if it fails. A reload does neither.
    var restarts: Bool
    var gap: Gap
    var events: [Event] = []
    /// The agent is killed after this many reads, writes and commands.
    var killStep: Int?

    static let paths = ["cert", "key", "limits", "list"]

    static func count(events: Int) -> Int {
        let settings = Layout.allCases.count * Checks.allCases.count * 2 * Gap.allCases.count
        return (0..<events).reduce(settings) { count, _ in count * Event.allCases.count }
    }

    init(number: Int, events count: Int) {
        var rest = number
        func pick<Choice>(_ choices: [Choice]) -> Choice {
            defer { rest /= choices.count }
            return choices[rest % choices.count]
        }
        layout = pick(Layout.allCases)
        checks = pick(Checks.allCases)
        restarts = pick([false, true])
        gap = pick(Gap.allCases)
        events = (0..<count).map { _ in pick(Event.allCases) }
    }

    init(_ layout: Layout, _ checks: Checks, restarts: Bool, _ gap: Gap, _ events: Event...) {
        self.layout = layout
        self.checks = checks
        self.restarts = restarts
        self.gap = gap
        self.events = events
    }

    func settings(of path: String, command: String) -> FileSettings {
        var settings = FileSettings(template: path, command: command, check: nil)
        switch (checks, path) {
        case (.wholeOnAll, _), (.wholeOnCertificate, "cert"), (.blind, _):
            settings.check = .inPlace("check")
        case (.staged, "cert"), (.staged, "limits"), (.expiry, "cert"): settings.check = .staged
        default: break
        }
        switch (layout, path) {
        case (.keyWithoutCommand, "key"), (.listWithoutCommand, "list"):
            return FileSettings(template: path, command: nil, check: nil)
        case (.keyFromWriteToFile, "key"):
            return FileSettings(template: "cert", command: command, check: nil)
        case (.listWithOtherCommand, "list"):
            return FileSettings(template: path, command: ModelMachine.otherCommand, check: nil)
        default: return settings
        }
    }
}
