import ArgumentParser
import EtcdWire
import FoundationEssentials
import KVClient
import MartletChanges

/// Which values a `Printer` may show in a history or a diff. It shows none until a command gives
/// it one of these, so a new command cannot leak a secret by omission.
struct Disclosure {
    enum Treatment {
        case shown
        /// The output says that there is a secret value.
        case concealed
        /// The output has only the key.
        case omitted
    }

    static let keysOnly: Disclosure = Disclosure { _ in .omitted }
    static let everything: Disclosure = Disclosure { _ in .shown }

    let treatment: @Sendable (_ key: Data) -> Treatment

    static func ofUnmarkedKeys(_ store: any KeyStore) async throws(KVClientError) -> Disclosure {
        guard let marks = try await store.readableMarks() else {
            Output.note(
                "kvctl: all values count as secret, because this server does not say which are; "
                    + "upgrade it, or get read permission for the prefix martlet/secrets/")
            return Disclosure { _ in .concealed }
        }
        return Disclosure { marks.cover($0) ? .concealed : .shown }
    }

    /// For the keys of a backup, whose marks apply too.
    func concealing(_ marks: SecretMarks) -> Disclosure {
        Disclosure { [treatment] key in
            treatment(key) == .shown && marks.cover(key) ? .concealed : treatment(key)
        }
    }
}

/// `--show-values`.
struct DisclosureOption: ParsableArguments {
    @Flag(help: "Show all values, also those of secret keys.")
    var showValues: Bool = false

    /// - Parameter includesValues: whether the command shows values that are not secret.
    func disclosure(_ store: any KeyStore, includesValues: Bool = true) async throws(KVClientError)
        -> Disclosure
    {
        if showValues { return .everything }
        return includesValues ? try await .ofUnmarkedKeys(store) : .keysOnly
    }
}

/// What `undo` and `rollback` print before they write. A job's log gets only the keys.
struct PreviewOptions: ParsableArguments {
    @Flag(help: "Print the changed lines also without a terminal.")
    var diff: Bool = false

    @OptionGroup var secrets: DisclosureOption

    func disclosure(_ store: any KeyStore, on descriptor: Int32) async throws(KVClientError)
        -> Disclosure
    {
        try await secrets.disclosure(store, includesValues: diff || Output.isTerminal(descriptor))
    }
}
