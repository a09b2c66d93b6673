import ArgumentParser

/// The flag with which a command that writes or grants covers every key. An empty prefix alone does
/// not, because that is what an unset shell variable gives.
struct AllKeysOption: ParsableArguments {
    @Flag(help: "Cover all keys of the store, in place of a key or prefix.")
    var all: Bool = false

    /// Requires either a key or `--all`.
    func check(_ key: String?) throws(ValidationError) {
        switch (all, key?.isEmpty ?? true) {
        case (true, true), (false, false): return
        case (true, false):
            throw ValidationError(
                "--all covers every key of the store; omit it, or omit the key or prefix")
        case (false, true):
            throw ValidationError(
                "the key or prefix is missing or empty; check for an unset variable. For all keys "
                    + "of the store, write --all in its place")
        }
    }
}
