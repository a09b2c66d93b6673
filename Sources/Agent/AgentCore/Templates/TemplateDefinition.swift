import MartletGoTemplate
import MartletTemplateFunctions
import MartletTextDecoding

/// The definition of a file to render from a template.
package struct TemplateDefinition: Definition {
    package typealias Fragment = TemplateDefaults

    /// A template file, or inline contents.
    package enum Source: Hashable, Sendable {
        case file(String)
        case text(String)
    }

    /// A check or reload command.
    package struct Action: Hashable, Sendable {
        /// The program and its arguments.
        package var words: [String]
        /// The timeout; nil for no limit.
        package var timeout: Duration?
        package var environment = CommandEnvironment()
    }

    /// The file's mode and ownership. Nil keeps the old file's value, or the default for a new
    /// file.
    package struct Access: Hashable, Sendable {
        /// The permission bits, as in `chmod`.
        package var mode: UInt32?
        /// A user name or UID.
        package var user: String?
        /// A group name or GID.
        package var group: String?
    }

    package var source: Source
    /// The path of the output file.
    package var destination: String
    /// The tool that the template was written for.
    package var dialect = ConfigurationTemplate.Dialect.consulTemplate
    /// Whether the other dialect is used if the template only parses in that one.
    package var isDialectGuessed = false
    /// Patterns of the functions that the template must not call.
    package var deniedFunctions: [String] = []
    /// The directory that the `file` function is confined to.
    package var sandbox: String?
    /// The definition file, which determines the defaults that apply.
    var origin = ""
    /// Whether the definition has its own `wait` setting.
    var hasWait = false
    /// The left action delimiter; empty for the default.
    package var left = ""
    /// The right action delimiter; empty for the default.
    package var right = ""
    /// Whether indexing a map with a missing key is an error.
    package var failsOnMissingKey = false
    /// The prefix to prepend to the template's keys.
    package var prefix = ""
    /// confd's `keys`: the paths under `prefix` that the template can see; all if empty.
    package var keys: [String] = []
    /// The validation command for a new file; `{{.src}}` expands to the path of its copy.
    package var check: Action?
    /// The command that makes the service load the new file.
    package var reload: Action?
    package var access = Access()
    /// Whether the previous file is kept as `FILE.bak`.
    package var keepsBackup = false
    /// Whether the file is overwritten instead of replaced, which a bind-mounted file requires.
    package var isWrittenInPlace = false
    /// When the file keeps the instances of a service that has lost its last healthy one.
    package var keepsLastInstances = EmptyServiceGuard.Policy.afterOutage
    /// The debounce period: how long the data must be unchanged before the file is rendered.
    package var quietTime = Duration.zero
    /// The maximum delay that debouncing may add.
    package var longestWait = Duration.zero

    package var identity: String { destination }
    package var title: String { destination }
    package var referencedFiles: [String] {
        if case .file(let path) = source { [path, destination] } else { [destination] }
    }

    /// The destination, and the settings that give a template's text its meaning.
    var textIdentity: ExactText {
        ([destination, dialect.rawValue, left, right, prefix] + keys).joined(separator: "\0").exact
    }

    var sourceFile: LocalInput? {
        if case .file(let path) = source { .contents(path) } else { nil }
    }

    /// Creates a definition with default settings.
    package init(_ source: Source, destination: String) {
        self.source = source
        self.destination = destination
    }
}

extension TemplateDefinition {
    /// Creates the definition of an additional file from `writeToFile`, which is installed like a
    /// rendered one.
    init(_ file: WrittenFile) {
        self.init(.text(""), destination: file.path)
        access = Access(
            mode: file.mode, user: file.user.isEmpty ? nil : file.user,
            group: file.group.isEmpty ? nil : file.group)
    }
}

extension TemplateDefinition {
    /// Creates a definition for `kvagent render`, which writes no file.
    package init(file: String, dialect: String?, prefix: String) throws(DefinitionError) {
        self.init(.file(file), destination: file)
        self.prefix = prefix
        guard let dialect else {
            if file.hasSuffix(".tmpl") {
                self.dialect = .confd
                isDialectGuessed = true
            }
            return
        }
        guard let known = ConfigurationTemplate.Dialect(rawValue: dialect) else {
            throw DefinitionError(
                cause: "unknown dialect \(dialect)", remedy: "use consul-template or confd")
        }
        self.dialect = known
    }
}
