import ArgumentParser
import KVClient
import MartletChanges
import MartletSettings

/// The arguments that select a key or a range.
struct RangeArguments: ParsableArguments {
    @Argument(help: "The key, prefix or start of the range.")
    var key: String = ""

    @Argument(help: "With --range, the end of the range (exclusive).")
    var rangeEnd: String?

    @Flag(help: "Select all keys with the prefix KEY.")
    var prefix: Bool = false

    @Flag(help: "Select all keys greater than or equal to KEY.")
    var fromKey: Bool = false

    @Flag(name: .customLong("range"), help: "Select all keys from KEY up to the end of the range.")
    var isRange: Bool = false

    func validate() throws {
        if prefix && fromKey {
            throw ValidationError("--prefix and --from-key are mutually exclusive")
        }
        if rangeEnd != nil, prefix || fromKey {
            throw ValidationError("a range end cannot be combined with --prefix or --from-key")
        }
        if rangeEnd != nil, key.isEmpty {
            throw ValidationError("the start of the range is empty; check for an unset variable")
        }
        if isRange, rangeEnd?.isEmpty ?? true {
            throw ValidationError(
                "--range needs the start and the end of the range; check for an unset variable")
        }
    }

    /// For a read, `--prefix` or `--from-key` is enough to select all keys.
    func checkForRead() throws(ValidationError) {
        guard key.isEmpty, !prefix, !fromKey else { return }
        throw ValidationError("the key is missing; an empty key requires --prefix or --from-key")
    }

    /// The keys of a write or a grant.
    func selection(_ everything: AllKeysOption) throws(ValidationError) -> Selection {
        try checkIsRangeMeant()
        return try everything.selection(key, extent)
    }

    /// `cat` and `rm` take two keys for just those two. Call it after the parser has finished, because
    /// that takes the value of a mistyped option for a second key.
    func checkIsRangeMeant() throws(ValidationError) {
        guard rangeEnd != nil, !isRange else { return }
        throw ValidationError(
            "this command takes one key, so run it once for each. For all keys from the first up to "
                + "the second, add --range")
    }

    private var extent: Selection.Extent {
        if fromKey { return .fromKey }
        if prefix || key.isEmpty { return .prefix }
        return rangeEnd.map { .range(end: $0.rawBytes) } ?? .key
    }

    /// An empty key selects all keys.
    var range: KeyRange { extent.range(of: key.rawBytes) }

    var isSingleKey: Bool { extent == .key }

    /// Prints a hint if the arguments match nothing because of a leading slash or a forgotten
    /// `--prefix`.
    func noteNoMatch(_ client: KVClient) async {
        SlashHint.note(await SlashHint(client).hint(forRange: range))
    }
}
