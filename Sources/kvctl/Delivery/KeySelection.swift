import MartletClientCommand
import MartletSettings

/// Decides which keys a program gets, and which of its prefixes may be empty.
struct KeySelection {
    var exclusions: [PathPattern] = []
    var optionalPrefixes: Set<[UInt8]> = []
    var allowsEmpty: Bool = false

    /// The prefixes without their excluded keys. An empty one is an error, because it may be
    /// mistyped, or belong to a store that awaits its restore.
    func apply(to prefixes: [PrefixValues]) throws(CommandFailure) -> [PrefixValues] {
        for pattern in exclusions { try checkSpelling(of: pattern, prefixes) }
        return try prefixes.map { (all) throws(CommandFailure) -> PrefixValues in
            var selected: PrefixValues = all
            if !exclusions.isEmpty {
                selected.values = all.values.filter { key, _ in
                    exclusions.allSatisfy { !$0.covers(key: all.name(of: key)) }
                }
            }
            guard selected.values.isEmpty, !allowsEmpty, !optionalPrefixes.contains(all.prefix)
            else { return selected }
            let name: String = String(rawBytes: all.watchedKey).shellQuoted
            let cause: String =
                all.values.isEmpty
                ? "no key \(all.prefix.isEmpty ? "matches" : "starts with") \(name); check the "
                    + "name, import the configuration"
                : "--exclude leaves no key of \(name); narrow its pattern"
            throw CommandFailure(
                "\(cause), or add \(prefixes.count > 1 ? "--optional \(name)" : "--allow-empty")")
        }
    }

    /// The option that leaves out one key.
    static func exclusion(of key: [UInt8], in prefix: PrefixValues) -> String {
        let slash: UInt8 = KeyPathMapping.slash
        let path: [UInt8] = KeyPathMapping.path(ofKey: prefix.name(of: key)).flatMap {
            [slash] + $0
        }
        let pattern: [UInt8] = path.flatMap {
            #"*?[\"#.utf8.contains($0) ? [UInt8(ascii: "\\"), $0] : [$0]
        }
        return "--exclude \(String(rawBytes: pattern).shellQuoted)"
    }

    /// A pattern that was written for full keys would let the program have the keys that it names.
    private func checkSpelling(of pattern: PathPattern, _ prefixes: [PrefixValues])
        throws(CommandFailure)
    {
        func unrooted(_ text: [UInt8]) -> [UInt8] {
            Array(text.drop { $0 == KeyPathMapping.slash })
        }
        let meant: PrefixValues? = prefixes.first { prefix in
            unrooted(pattern.argument.rawBytes).starts(with: unrooted(prefix.prefix))
                && prefix.values.keys.contains { pattern.covers(key: unrooted($0)) }
        }
        guard let meant,
            !prefixes.contains(where: { prefix in
                prefix.values.keys.contains { pattern.covers(key: prefix.name(of: $0)) }
            })
        else { return }
        throw CommandFailure(
            "--exclude \(pattern.argument.shellQuoted) matches keys only with their prefix; write "
                + "the pattern relative to \(String(rawBytes: meant.prefix).shellQuoted)")
    }
}
