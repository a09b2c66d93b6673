import MartletClientCommand
import MartletSettings

/// A key that one output cannot carry. The values are valid only if another output does.
struct Omission {
    let key: [UInt8]
    let reason: String
    /// What else than `--exclude` would help.
    var remedy: String = "deliver it with --dir"

    /// Throws if all outputs omit one key, unless a later prefix overrides that key anyway.
    static func check(_ outputs: [[Omission]], of prefixes: [PrefixValues]) throws(CommandFailure) {
        let others: [Set<[UInt8]>] = outputs.dropFirst().map { Set($0.map(\.key)) }
        let lost: [Omission] = (outputs.first ?? []).filter { omission in
            others.allSatisfy { $0.contains(omission.key) } && !omission.isOverridden(in: prefixes)
        }
        guard let first = lost.min(by: { $0.key.lexicographicallyPrecedes($1.key) }) else { return }
        let count: Int = Set(lost.map(\.key)).count - 1
        throw first.failure(
            in: prefixes, note: count > 0 ? " (and \(Words.count(count, "more key")))" : "")
    }

    func failure(in prefixes: [PrefixValues], note: String = "") -> CommandFailure {
        let exclusion: String? = prefixes.last { $0.values[key] != nil }.map {
            KeySelection.exclusion(of: key, in: $0)
        }
        return CommandFailure(
            "cannot deliver \(String(rawBytes: key).shellQuoted)\(note), because \(reason); "
                + "\(remedy), or leave it out with \(exclusion ?? "--exclude")")
    }

    private func isOverridden(in prefixes: [PrefixValues]) -> Bool {
        guard let index = prefixes.lastIndex(where: { $0.values[key] != nil }) else { return false }
        let name: ArraySlice<UInt8> = key.dropFirst(prefixes[index].prefix.count)
        return prefixes[(index + 1)...].contains { $0.values[$0.prefix + name] != nil }
    }
}
