import ArgumentParser
import MartletChanges

/// The flag with which a command that writes or grants covers every key.
struct AllKeysOption: ParsableArguments {
    @Flag(
        help: "Cover all keys of the store, in place of a key or prefix, or all under the prefix /."
    )
    var all: Bool = false

    /// A command calls it in `validate` too, so that a mistake is a usage error.
    @discardableResult
    func selection(_ text: String, _ extent: Selection.Extent) throws(ValidationError) -> Selection
    {
        do throws(ChangeError) {
            return try Selection(text, extent, all: all)
        } catch {
            throw ValidationError(error.description)
        }
    }
}
