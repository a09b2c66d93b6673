import KVRollouts
import MartletTextDecoding

extension StoredConfiguration {
    /// Why the stored values are not all in effect. kvctl rejects the same files. Any other key is
    /// text, as it is for kvctl, unless the program reads settings from it.
    ///
    /// An unread key that resembles a document counts only while a rollout changes it, because a
    /// stopped rollout can be retried.
    func errors(staged: StagedKeys = StagedKeys()) -> [KVConfigurationError] {
        let ofDocuments = valueErrors.filter { name, _ in
            guard let entry = entries[name] else { return false }
            let use = uses[name]
            guard !use.isEmpty else {
                return staged.changed.contains(Array((prefix + name.text).utf8))
                    && entry.resemblesDocument
            }
            return entry.reading.holdsSettings ? use.contains(.parts) : use == .parts
        }
        return files.errors + ofDocuments.sorted { $0.key < $1.key }.map(\.value)
            + misplacedText(staged) + conversionErrors(staged)
    }

    /// The staged values that lack the type with which the program has read their settings.
    private func conversionErrors(_ staged: StagedKeys) -> [KVConfigurationError] {
        guard !staged.changed.isEmpty else { return [] }
        let errors: [KVConfigurationError] = reads.all.compactMap { read in
            guard let found = try? find(read.name), staged.changed.contains(Array(found.key.utf8))
            else { return nil }
            return found.failure(as: read.type)
        }
        return errors.sorted { $0.description < $1.description }
    }

    /// The new staged keys that hold plain text, although the program only looks for settings in them.
    private func misplacedText(_ staged: StagedKeys) -> [KVConfigurationError] {
        let names: [String] = staged.changed.compactMap { name(of: String(untrusted: $0)) }
        return names.sorted().compactMap { name in
            guard let entry = entries[name.exact], entry.reading == .plain, !entry.replacesText,
                uses[name.exact] == .parts, !entry.hasOnlyComments
            else { return nil }
            return KVConfigurationError.invalidDocument(
                prefix + name, "expected named settings, such as `port: 80`")
        }
    }

    /// The keys that may hold documents, and whose values are not in effect as such.
    var invalidKeys: Set<ExactText> {
        let invalid = entries.filter {
            $0.value.parseError != nil || files.isUnresolved($0.key.text)
        }
        return Set(invalid.keys.map { (prefix + $0.text).exact })
    }

    /// Whether a key is a file or can hold secrets. Any other may be text that was never a document.
    func isKnownDocument(_ key: ExactText) -> Bool {
        guard let name = name(of: key.text) else { return false }
        return entries[name.exact]?.format != nil || secrets.reachBelow(name)
    }
}
