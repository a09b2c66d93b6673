import ArgumentParser
import KVRollouts
import MartletClientCommand
import MartletConfigDocuments
import MartletTextDecoding

/// The options with which `kvctl watch` and `kvctl run` turn keys into files and settings.
struct DeliveryOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Keep this file up to date with the values as environment variables.", valueName: "file"
        ),
        completion: .file())
    var env: String?

    @Option(
        help: ArgumentHelp(
            "Keep this file up to date with the values as a JSON object of strings.",
            valueName: "file"),
        completion: .file())
    var json: String?

    @Option(
        help: ArgumentHelp(
            "Keep this directory up to date with one file per key.", valueName: "directory"),
        completion: .directory)
    var dir: String?

    @Option(
        help: ArgumentHelp(
            "Leave out the keys that match, relative to their prefix. The patterns are those of "
                + "import. Can be repeated.", valueName: "glob"))
    var exclude: [PathPattern] = []

    @Flag(help: "Deliver the values even if a prefix has no keys.")
    var allowEmpty: Bool = false

    @Flag(help: "Expand YAML, JSON, TOML, .properties and .env documents into their settings.")
    var expand: Bool = false

    @Option(help: "With --expand, the format of keys without a known file extension.")
    var format: DocumentFormat?

    @Option(
        help: ArgumentHelp(
            "With --expand, the profiles that override the base files, such as prod for "
                + "application-prod.yml or .env.prod. The last one wins.", valueName: "name,…"))
    var configProfile: [String] = []

    @Option(
        help: ArgumentHelp(
            "With --expand, apply only these files of their directory, and their profiles. The last one wins.",
            valueName: "file,…"))
    var layer: [String] = []

    @Option(
        help: ArgumentHelp(
            "With --expand, the encoding of all documents, such as GBK. The default is UTF-8.",
            valueName: "name"))
    var encoding: String?

    @Option(
        name: .customLong("as"),
        help: ArgumentHelp(
            "Subscribe to rollouts with this name and these labels.",
            valueName: "name[,label=value…]"))
    var subscriber: String?

    @Flag(help: ArgumentHelp(FailureWording.flagHelp))
    var reportStderr: Bool = false

    /// Call it once, before any command starts.
    func beginReports() throws(CommandFailure) -> FailureWording {
        if reportStderr { try ErrorCapture.begin() }
        return FailureWording(includesOutput: reportStderr)
    }

    var hasFiles: Bool { env != nil || json != nil || dir != nil }

    func validate() throws {
        let dependents: [(flag: String, isSet: Bool)] = [
            ("--format", format != nil), ("--config-profile", !configProfile.isEmpty),
            ("--layer", !layer.isEmpty), ("--encoding", encoding != nil),
        ]
        if !expand, let flag = dependents.first(where: \.isSet)?.flag {
            throw ValidationError("\(flag) requires --expand")
        }
        let names: [(flag: String, values: [String?])] = [
            ("--env", [env]), ("--json", [json]), ("--dir", [dir]),
            ("--config-profile", Self.split(configProfile)), ("--layer", Self.split(layer)),
        ]
        if let flag = names.first(where: { $0.values.contains("") })?.flag {
            throw ValidationError("\(flag) has an empty name")
        }
        if Set([env, json, dir].compactMap(\.self)).count
            < [env, json, dir].count(where: { $0 != nil })
        {
            throw ValidationError("--env, --json and --dir need different paths")
        }
        if layer.contains(where: { $0.contains("/") }) {
            throw ValidationError("--layer takes file names without a directory")
        }
        if let encoding, TextEncoding(named: encoding) == nil {
            throw ValidationError(
                "--encoding \(encoding) is unknown; `iconv -l` lists the names. For the static "
                    + "kvctl, which cannot load them, save the file as UTF-8")
        }
    }

    var expansion: SettingsReader.Expansion? {
        guard expand else { return nil }
        var expansion = SettingsReader.Expansion(
            defaultFormat: format, encoding: encoding.flatMap(TextEncoding.init(named:)),
            selection: LayerSelection(profiles: Self.split(configProfile), files: Self.split(layer))
        )
        // As in Spring, this variable overrides the base file's choice.
        if configProfile.isEmpty,
            let profiles = EnvironmentDefaults.environment("SPRING_PROFILES_ACTIVE")
        {
            expansion.selection.profiles = ProfileChoice.names(in: profiles)
            expansion.selection.isInherited = true
        }
        return expansion
    }

    private static func split(_ lists: [String]) -> [String] {
        lists.flatMap { $0.split(separator: ",", omittingEmptySubsequences: false) }.map(
            String.init)
    }
}

extension DocumentFormat: ExpressibleByArgument {}

extension DeliveryOptions {
    /// Points to `--config-profile` if `--profile` names no connection profile.
    static func noteMistakenProfile(_ name: String?) {
        guard let name, !name.contains("/"), (try? Profile.load(name)) == nil else { return }
        Output.note(
            "kvctl: --profile selects connection settings; for the program's profile, use "
                + "--expand --config-profile \(name.shellQuoted)")
    }
}
