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
            + misplacedText(staged)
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

    /// The keys that can hold secrets, and whose values are not in effect.
    var invalidKeysWithSecrets: Set<ExactText> {
        let invalid = entries.filter { name, entry in
            let scope = files.scope(of: entry, name.text)
            guard entry.parseError != nil || files.isUnresolved(name.text) else { return false }
            return secrets.cover(name.text) || secrets.reachBelow(scope)
        }
        return Set(invalid.keys.map { (prefix + $0.text).exact })
    }
}
