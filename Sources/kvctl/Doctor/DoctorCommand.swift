import ArgumentParser
import KVClient
import MartletClientCommand
import MartletSettings

/// `kvctl doctor`.
struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Diagnose cluster problems and suggest fixes.",
        discussion: """
            Checks quorum, members, ports, progress, alarms, space, disks, clocks, versions, open \
            files, users, memory, TLS, zones, fencing and backups. For each problem, it prints the \
            member and the command to run. It queries every listed member, needs no leader and \
            changes nothing.

            Exits with 0 if the cluster is healthy, otherwise with 1. Data that a member \
            does not report is "unknown", which is not a failure. Neither is a \
            "warning", such as that of an old backup or a stopped rolling change.

              kvctl doctor
              kvctl doctor --watch    # keep it running while you apply the fixes
            """)

    @Flag(help: "Repeat the checks and print changes until the cluster is healthy.")
    var watch = false

    @OptionGroup var globals: GlobalOptions

    private static let pause = Duration.seconds(1)

    func run() async throws {
        let examiner = try ClusterExaminer(globals)
        var progress = ProgressLine()
        var last: [Finding]?
        while true {
            progress.show(
                last == nil ? "querying the members" : "waiting for the cluster to be healthy")
            var findings = Diagnosis(cluster: await examiner.examine()).findings
            for index in findings.indices {
                for place in findings[index].remedies.indices {
                    let command = findings[index].remedies[place].command
                    findings[index].remedies[place].command = globals.connection.suggestion(command)
                }
            }
            let isNews = last.map { !$0.elementsEqual(findings) { $0.isSame(as: $1) } } ?? true
            if isNews {
                progress.interrupt {
                    if last != nil, globals.writeOut == .simple { Output.write("\n") }
                    Output.write(globals.printer.findings(findings))
                }
            }
            last = findings
            let wrongCount = findings.count { $0.verdict == .wrong }
            guard wrongCount > 0 else { return progress.finish() }
            guard watch else {
                progress.finish()
                throw CommandFailure(
                    "found \(Words.count(wrongCount, "problem"))")
            }
            try await Task.sleep(for: Self.pause)
        }
    }
}
