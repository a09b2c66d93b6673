import MartletConfigDocuments
import MartletTextDecoding

/// The contents of the cache file.
extension StoredConfiguration {
    /// All pairs, sorted by key. Without `withSecrets`, secret keys and the secret parts of
    /// documents are omitted. An invalid document is replaced by its last valid version.
    func cacheEntries(withSecrets: Bool) -> [ProviderCache.Entry] {
        entries.sorted { $0.key < $1.key }.compactMap { key, stored in
            let name: String = key.text
            guard let entry = files.versionInUse(of: name, stored) else { return nil }
            guard withSecrets || !secrets.cover(name) else { return nil }
            var pair = StoredPair(
                key: prefix + name, value: entry.lastValid?.value ?? entry.value,
                createRevision: entry.createRevision,
                isRedacted: entry.lastValid?.isRedacted ?? false)
            let scope = files.scope(of: entry, name)
            guard !withSecrets, secrets.reachBelow(scope) else {
                let mayBeText =
                    entry.format == nil && entry.parseError != nil && entry.reading.holdsSettings
                return .init(
                    pair: pair, isDocument: entry.lastValid != nil,
                    newerValue: mayBeText ? entry.value : nil)
            }
            // Without a valid version the secret parts cannot be identified, so omit the whole
            // value. A plain one may be a document with a typo.
            guard let redacted = text(of: entry, name, without: secrets) else { return nil }
            pair.value = Array(redacted.utf8)
            if redacted != text(of: entry, name, without: SecretNames([])) {
                pair.isRedacted = true
            }
            return .init(pair: pair, isDocument: true)
        }
    }

    /// What these cache entries lack of the values in use.
    func omissions(in cached: [ProviderCache.Entry]) -> ProviderCache.Omissions {
        let inUse = entries.filter { files.versionInUse(of: $0.text, $1) != nil }
        let complete: [ExactText] = cached.filter { !$0.pair.isRedacted }.map(\.pair.key.exact)
        let keys: Set<ExactText> = Set(inUse.keys.map { (prefix + $0.text).exact })
        return .init(keys: keys.subtracting(complete), revision: revision)
    }

    /// The documents in use that come from the cache file, and lack their secrets.
    var redactedKeys: Set<ExactText> {
        var names: [String] = files.appliedFiles.filter { $1.lastValid?.isRedacted == true }.map(
            \.key)
        for (name, entry) in entries
        where entry.format == nil && entry.lastValid?.isRedacted == true {
            names.append(name.text)
        }
        return Set(names.map { (prefix + $0).exact })
    }

    /// The last valid version of a document.
    private func text(of entry: StoredValue, _ name: String, without secrets: SecretNames)
        -> String?
    {
        let scope = files.scope(of: entry, name)
        switch entry.lastValid?.reading {
        case .document(let document): return document.json(without: secrets, at: scope)?.text
        case .file(let sections):
            // The references of a `.env` file are replaced, because they may lead to a secret that
            // the cache omits.
            let documents: [DocumentNode] =
                entry.format == .env ? files.resolvedSettings(of: name) : sections.map(\.content)
            return entry.format.map { secrets.redact(documents, $0, in: scope) }
        case .plain, .broken, nil: return nil
        }
    }
}
