extension RawSettings {
    /// Collects the settings with etcd's precedence. A configuration file causes all flags and
    /// environment variables to be ignored. Without one, a flag overrides its variable.
    init(
        _ commandLine: ServerCommandLine, environment: [String: String]
    ) throws(StartupError) {
        let variables = EnvironmentSettings(environment)
        var flags = RawSettings()
        // Flags are validated even if a file overrides them, as in etcd.
        for given in commandLine.flags {
            try flags.set(given.flag, given.text, source: given.source)
        }
        guard let configFile = FlagTable[FlagTable.configFile] else {
            preconditionFailure("FlagTable must contain config-file")
        }
        let file =
            flags.explicitValue(configFile.name)?.text ?? variables.value(of: configFile)?.text
        if let file {
            self = try ConfigurationFile.read(file)
            overridden = FlagTable.all.filter { $0.name != configFile.name }.flatMap { flag in
                [flags.explicitValue(flag.name)?.source, variables.value(of: flag)?.name]
                    .compactMap(\.self)
            }
        } else {
            self = flags
            for flag in FlagTable.all where values[flag.name] == nil {
                guard let variable = variables.value(of: flag) else { continue }
                try set(flag, variable.text, source: variable.name, isVariable: true)
            }
        }
        unknownVariables = variables.unknown
        openTelemetry = environment.filter { $0.key.hasPrefix("OTEL_") }
        try checkRejected()
    }
}
