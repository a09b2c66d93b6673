import DataDirectory
import Glibc
import Logging
import ServiceProcess

/// The program `kvserver`.
@main
enum KVServerCommand {
    static let versionText = "Martlet \(Version.martlet) (etcd API \(Version.etcdAPI))"

    static func main() {
        let arguments = Array(CommandLine.arguments.dropFirst())
        do throws(StartupError) {
            try run(arguments, environment: Variables.ofProcess())
        } catch {
            let line = Array("Error: kvserver: \(LogText.escaped("\(error)"))\n".utf8)
            _ = write(STDERR_FILENO, line, line.count)
            exit(
                arguments.first == "check" ? ExitStatus.failed.rawValue : error.exitStatus.rawValue)
        }
    }

    private static func run(
        _ arguments: [String], environment: [String: String]
    ) throws(StartupError) {
        let commandLine = try ServerCommandLine(arguments)
        switch commandLine.command {
        case .help: print(SettingsHelp.text)
        case .version: print(versionText)
        case .completionScript(let shell): print(CompletionScript.text(for: shell), terminator: "")
        case .documentation("man"): print(ManualPage.text, terminator: "")
        case .documentation: print(SettingsPage.text, terminator: "")
        case .check:
            let settings = try GivenSettings(commandLine, environment: environment)
            try checkIgnoredJoin(settings, environment)
            let check = try StartupCheck(settings)
            print(check.report)
            exit(check.problems.isEmpty ? 0 : ExitStatus.failed.rawValue)
        case .serve:
            // Log rotation and closing terminals send it, and there is nothing to reload.
            signal(SIGHUP, SIG_IGN)
            CrashReport.leaveOutMemory()
            let settings = try GivenSettings(commandLine, environment: environment)
            try checkIgnoredJoin(settings, environment)
            let configuration = try ServerConfiguration(settings)
            let logger = logger(settings)
            tell(settings, logger)
            for note in configuration.notes { logger.warning("\(note)") }
            try Server.run(configuration, logger: logger)
        }
    }

    /// `kvctl member add` prints variables, which a configuration file overrules. The added member would
    /// then create a cluster of its own.
    private static func checkIgnoredJoin(
        _ settings: GivenSettings, _ environment: [String: String]
    ) throws(StartupError) {
        guard let file = settings.file, let flag = FlagTable["initial-cluster-state"],
            let variable = Variables(environment).value(of: flag), variable.text == "existing",
            settings.given(flag.name) == nil,
            let directory = try? ServerConfiguration(settings).dataDirectory,
            DirectoryContent(directory) != .member, RestoreYield.pending(in: directory) == nil
        else { return }
        throw .settings(
            """
            \(variable.name) is existing, but \(file) overrules all variables, and would create a new \
            cluster
            """,
            remedy: """
                put initial-cluster and "initial-cluster-state: existing" into that file, or unset the \
                variable
                """)
    }

    private static func logger(_ settings: GivenSettings) -> Logger {
        let format = LogFormat(rawValue: settings.text("log-format")) ?? .console
        var logger = Logger(label: "kvserver") { _ in LineLogHandler(format: format) }
        logger.logLevel =
            switch settings.text("log-level") {
            case "debug": .debug
            case "warn": .warning
            case "error": .error
            case "panic", "fatal": .critical
            default: .info
            }
        logger[metadataKey: "member"] = "\(settings.text("name"))"
        return logger
    }

    /// Says where settings came from, and which of them count for nothing.
    private static func tell(_ settings: GivenSettings, _ logger: Logger) {
        func names(_ names: [String]) -> Logger.Metadata {
            ["names": "\(names.joined(separator: ","))"]
        }
        if let file = settings.file {
            logger.info("settings from a file", metadata: ["file": "\(file)"])
        }
        if !settings.overruled.isEmpty {
            logger.warning(
                "flags and variables count for nothing beside a configuration file",
                metadata: names(settings.overruled))
        }
        let variables = settings.variables
        if !variables.isEmpty { logger.info("flags from variables", metadata: names(variables)) }
        if !settings.unknownVariables.isEmpty {
            logger.warning(
                "variables that no flag belongs to are ignored",
                metadata: names(settings.unknownVariables))
        }
        for note in settings.notes { logger.warning("\(note)") }
    }
}
