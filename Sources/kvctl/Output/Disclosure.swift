import ArgumentParser
import EtcdWire
import FoundationEssentials
import KVClient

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

    static func ofUnmarkedKeys(_ client: KVClient) async throws(KVClientError) -> Disclosure {
        do throws(KVClientError) {
            let marks: SecretMarks = try await client.secretMarks()
            return Disclosure { marks.cover($0) ? .concealed : .shown }
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            Output.note(
                "kvctl: all values count as secret, because this server does not say which are; "
                    + "upgrade it, or get read permission for the prefix martlet/secrets/")
            return Disclosure { _ in .concealed }
        }
    }

    /// For keys that are copied from another prefix or a backup, whose marks then apply too.
    func copying(from source: [UInt8], to destination: [UInt8], backup: SecretMarks) -> Disclosure {
        Disclosure { [treatment] key in
            let own: Treatment = treatment(key)
            guard own == .shown else { return own }
            let original: Data = source + key.dropFirst(destination.count)
            return backup.cover(original) ? .concealed : treatment(original)
        }
    }
}

/// `--show-values`.
struct DisclosureOption: ParsableArguments {
    @Flag(help: "Show all values, also those of secret keys.")
    var showValues: Bool = false

    /// - Parameter includesValues: whether the command shows values that are not secret.
    func disclosure(_ client: KVClient, includesValues: Bool = true) async throws(KVClientError)
        -> Disclosure
    {
        if showValues { return .everything }
        return includesValues ? try await .ofUnmarkedKeys(client) : .keysOnly
    }
}

/// What `undo` and `rollback` print before they write. A job's log gets only the keys.
struct PreviewOptions: ParsableArguments {
    @Flag(help: "Print the changed lines also without a terminal.")
    var diff: Bool = false

    @OptionGroup var secrets: DisclosureOption

    func disclosure(_ client: KVClient, on descriptor: Int32) async throws(KVClientError)
        -> Disclosure
    {
        try await secrets.disclosure(client, includesValues: diff || Output.isTerminal(descriptor))
    }
}
