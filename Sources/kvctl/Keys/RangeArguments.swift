import ArgumentParser
import KVClient
import MartletSettings

/// The arguments that select a key or a range.
struct RangeArguments: ParsableArguments {
    @Argument(help: "The key, prefix or start of the range.")
    var key: String = ""

    @Argument(help: "The end of the range (exclusive).")
    var rangeEnd: String?

    @Flag(help: "Select all keys with the prefix KEY.")
    var prefix = false

    @Flag(help: "Select all keys greater than or equal to KEY.")
    var fromKey = false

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
    }

    /// For a read, `--prefix` or `--from-key` is enough to select all keys.
    func checkForRead() throws(ValidationError) {
        guard key.isEmpty, !prefix, !fromKey else { return }
        throw ValidationError("the key is missing; an empty key requires --prefix or --from-key")
    }

    /// An empty key selects all keys.
    var range: KeyRange {
        let start = key.rawBytes
        if fromKey { return .from(start) }
        if prefix || start.isEmpty { return .prefix(start) }
        if let rangeEnd { return .range(start, rangeEnd.rawBytes) }
        return .key(start)
    }

    var isSingleKey: Bool {
        if case .key = range { return true }
        return false
    }

    /// Prints a hint if the arguments match nothing because of a leading slash or a forgotten
    /// `--prefix`.
    func noteNoMatch(_ client: KVClient) async { await SlashHint.note(forRange: range, client) }
}
