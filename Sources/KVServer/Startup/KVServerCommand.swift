import Glibc
import Logging
import MartletDataDirectory
import MartletRelease
import MartletServiceProcess

/// The entry point of `kvserver`.
@main
enum KVServerCommand {
    static let versionText: String =
        "Martlet \(Release.version) (etcd API \(Version.etcdAPI)"
        + (Release.commit.map { ", commit \($0))" } ?? ")")

    static func main() {
        FirstProcess.exitOnSignals()
        let arguments = Array(CommandLine.arguments.dropFirst())
        do throws(StartupError) {
            try run(arguments, environment: EnvironmentSettings.ofProcess())
        } catch {
            StandardError.write(
                JournalPriority.error.prefix + "Error: kvserver: \(LogText.escaped("\(error)"))")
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
            let settings = try RawSettings(commandLine, environment: environment)
            try checkIgnoredJoin(settings, environment)
            let check = try StartupCheck(settings)
            print(check.report)
            exit(check.problems.isEmpty ? 0 : ExitStatus.failed.rawValue)
        case .serve:
            // Log rotation and closed terminals send SIGHUP, and there is nothing to reload.
            signal(SIGHUP, SIG_IGN)
            CrashReport.disableMemoryDump()
            let settings = try RawSettings(commandLine, environment: environment)
            try checkIgnoredJoin(settings, environment)
            let configuration = try ServerConfiguration(settings)
            let logger = logger(settings)
            logSources(settings, logger)
            for note in configuration.warnings { logger.warning("\(note)") }
            try Server.run(configuration, logger: logger)
        }
    }

    /// Rejects a join that a configuration file would override. `kvctl member add` prints
    /// environment variables, which are ignored with a file, so the added member would bootstrap
    /// its own cluster.
    private static func checkIgnoredJoin(
        _ settings: RawSettings, _ environment: [String: String]
    ) throws(StartupError) {
        guard let file = settings.file, let flag = FlagTable["initial-cluster-state"],
            let variable = EnvironmentSettings(environment).value(of: flag),
            variable.text == "existing",
            settings.explicitValue(flag.name) == nil,
            let directory = try? ServerConfiguration(settings).dataDirectory,
            DirectoryContent(directory) != .member, RestoreYield.pending(in: directory) == nil
        else { return }
        throw .settings(
            """
            \(variable.name) is existing, but \(file) overrides all variables and would create a \
            new cluster
            """,
            remedy: """
                put initial-cluster and "initial-cluster-state: existing" into that file, or unset the \
                variable
                """)
    }

    private static func logger(_ settings: RawSettings) -> Logger {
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

    /// Logs the sources of the settings, and warns about the ignored ones.
    private static func logSources(_ settings: RawSettings, _ logger: Logger) {
        func names(_ names: [String]) -> Logger.Metadata {
            ["names": "\(names.joined(separator: ","))"]
        }
        if let file = settings.file {
            logger.info("using a configuration file", metadata: ["file": "\(file)"])
        }
        if !settings.overridden.isEmpty {
            logger.warning(
                "ignoring flags and environment variables because a configuration file is used",
                metadata: names(settings.overridden))
        }
        let variables = settings.variables
        if !variables.isEmpty {
            logger.info("using settings from environment variables", metadata: names(variables))
        }
        if !settings.unknownVariables.isEmpty {
            logger.warning(
                "ignoring environment variables that match no flag",
                metadata: names(settings.unknownVariables))
        }
        for note in settings.warnings { logger.warning("\(note)") }
    }
}
