/// The names of secret values. Each declared name also covers everything below it.
///
/// Names are compared without case and punctuation, because `db.apiKey`, `db/api-key`, `Db:ApiKey`
/// and `DB_API_KEY` can supply or override each other.
struct SecretNames: Sendable {
    /// A name without its case and punctuation.
    private typealias Identity = [UInt8]

    private static let pathSeparators: String = "./:["
    private static let variableSeparators: String = pathSeparators + "_"

    private var declared: Set<Identity> = []
    /// The settings that hold a copy of a secret.
    private var derived: Set<Identity> = []
    /// The paths that lead to a secret.
    private var ancestors: Set<Identity> = []

    /// Accepts setting names (`db.password`), key paths and variables. The empty name covers all
    /// values.
    init(_ names: [String]) { declare(names) }

    mutating func declare(_ names: [String]) {
        declared.formUnion(names.map(Self.identity))
        for name in names {
            let isVariable = !name.contains(where: \.isLowercase)
            ancestors.formUnion(
                Self.paths(to: name, isVariable ? Self.variableSeparators : Self.pathSeparators))
        }
    }

    var isEmpty: Bool { declared.isEmpty }

    /// Whether the value with this name is secret.
    func cover(_ name: String) -> Bool { cover(name, Self.pathSeparators) }

    /// Whether a variable of a `.env` file is secret: `db` covers `DB_PASSWORD`.
    func cover(variable: String, in directory: String) -> Bool {
        cover("\(directory).\(variable)", Self.variableSeparators)
    }

    /// Whether a value with this name is secret or can contain secrets. A scalar can too: without
    /// the space after its colon, `password:x` is one.
    func reachBelow(_ name: String) -> Bool {
        !isEmpty && (ancestors.contains(Self.identity(name)) || cover(name))
    }

    /// Makes each setting secret that a chain of copies reaches from a secret or from a holder of one.
    mutating func spread(from holders: [String], along copies: [ValueCopy]) {
        let holders = Set(holders.map(Self.identity))
        var bySource = Dictionary(grouping: copies) { Self.identity($0.source) }
        var pending = copies.filter { copy in
            let separators = copy.isVariable ? Self.variableSeparators : Self.pathSeparators
            return cover(copy.source, separators) || holders.contains(Self.identity(copy.source))
        }
        while let copy = pending.popLast() {
            let target = Self.identity(copy.target)
            derived.insert(target)
            ancestors.formUnion(Self.paths(to: copy.target, Self.pathSeparators))
            pending += bySource.removeValue(forKey: target) ?? []
        }
    }

    private func cover(_ name: String, _ separators: String) -> Bool {
        guard !isEmpty else { return false }
        let identity = Self.identity(name)
        return declared.contains(identity) || derived.contains(identity)
            || Self.paths(to: name, separators).contains(where: declared.contains)
    }

    private static func identity(_ name: String) -> Identity {
        name.lowercased().utf8.filter(isSignificant)
    }

    /// The name's proper ancestors, from the empty one on.
    private static func paths(to name: String, _ separators: String) -> some Sequence<Identity> {
        var identity: Identity = []
        var lengths = [0]
        for byte in name.lowercased().utf8 {
            if separators.utf8.contains(byte) { lengths.append(identity.count) }
            if isSignificant(byte) { identity.append(byte) }
        }
        return lengths.lazy.map { [identity] in Array(identity.prefix($0)) }
    }

    private static func isSignificant(_ byte: UInt8) -> Bool {
        byte >= 0x80 || UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte
            || UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte
    }
}
