/// One kvserver setting, under etcd's name. It can be set as a flag, an environment variable or a
/// key in the configuration file.
///
/// `FlagTable` lists all settings, and is the single source for parsing, help and documentation.
struct Flag: Sendable {
    /// The type of a setting's value.
    enum Kind: Sendable, Equatable {
        case text
        /// One of the listed values.
        case choice([String])
        /// An integer.
        case number
        /// A duration in Go's syntax, such as `10m` or `1h30m`.
        case duration
        /// A Boolean. The flag without a value means true.
        case toggle
        /// Comma-separated values, or a YAML list in the configuration file.
        case list
    }

    /// How Martlet treats a setting.
    enum Effect: Sendable, Equatable {
        /// The setting is supported. The string is its help text.
        case supported(String)
        /// The setting is accepted but has no effect, for the given reason.
        case none(String)
        /// The setting is unsupported and unsafe to ignore, for the given reason. Only its default
        /// value is accepted.
        case rejected(String, remedy: String)
    }

    /// The section of the documentation that lists a setting.
    enum Section: String, Sendable, CaseIterable {
        case member = "Member"
        case cluster = "Cluster"
        case history = "History"
        case log = "Log"
        case security = "Security"
        case monitoring = "Monitoring"
        case other = "Other"
    }

    var name: String
    /// Former names that are still accepted.
    var olderNames: [String]
    var section: Section
    var kind: Kind
    /// The default value; empty if there is none or it depends on other settings.
    var defaultValue: String
    /// Other values that are equivalent to the default.
    var equivalentValues: [String]
    var effect: Effect

    init(
        _ name: String, older: [String] = [], _ section: Section, _ kind: Kind,
        defaultValue: String = "",
        equivalentValues: [String] = [], _ effect: Effect
    ) {
        self.name = name
        olderNames = older
        self.section = section
        self.kind = kind
        self.defaultValue = defaultValue
        self.equivalentValues = equivalentValues
        self.effect = effect
    }

    var allNames: [String] { [name] + olderNames }

    /// The setting's environment variable names, without their prefix.
    var variables: [String] {
        allNames.map { $0.uppercased().replacing("-", with: "_") }
    }

    var isSupported: Bool {
        switch effect {
        case .supported: true
        case .none, .rejected: false
        }
    }
}
