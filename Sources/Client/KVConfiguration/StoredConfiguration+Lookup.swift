import Configuration
import MartletConfigDocuments
import MartletTextDecoding

extension StoredConfiguration: ConfigSnapshot {
    func value(forKey key: AbsoluteConfigKey, type: ConfigType) throws -> LookupResult {
        defer { reads.logFailures() }
        return try lookUp(key, type).get()
    }

    /// Like `value(forKey:type:)`, but returns an equatable result, and logs nothing yet.
    func lookUp(
        _ key: AbsoluteConfigKey, _ type: ConfigType
    ) -> Result<LookupResult, KVConfigurationError> {
        let read = SettingReads.Read(name: key.components, type: type)
        let outcome: SettingReads.Outcome = outcome(of: read)
        let hasFailed: Bool = if case .failure = outcome { true } else { false }
        if !isBeingValidated {
            reads.record(read, outcome: outcome, failure: hasFailed ? failure(of: read) : nil)
        }
        return outcome.map { LookupResult(encodedKey: self.key(of: key.components), value: $0) }
    }

    func outcome(of read: SettingReads.Read) -> SettingReads.Outcome {
        Result { () throws(KVConfigurationError) -> ConfigValue? in
            guard let found = try find(read.name) else { return nil }
            return ConfigValue(try found.content(as: read.type), isSecret: found.isSecret)
        }
    }

    /// Why a read fails, without the value's text; nil if it succeeds.
    func failure(of read: SettingReads.Read) -> KVConfigurationError? {
        do throws(KVConfigurationError) {
            return try find(read.name)?.failure(as: read.type)
        } catch {
            return error
        }
    }

    /// The store key for a setting's name.
    func key(of name: some Sequence<String>) -> String { prefix + name.joined(separator: "/") }

    /// Finds a setting. The longest key takes precedence over documents at its ancestors.
    func find(_ name: [String]) throws(KVConfigurationError) -> FoundValue? {
        for count in stride(from: name.count, through: 0, by: -1) {
            let above = name.prefix(count).joined(separator: "/")
            uses.record(count < name.count ? .parts : .whole, of: above.exact)
            guard count < name.count else {
                if let entry = entries[above.exact] { return found(entry, above) }
                continue
            }
            if let found = try find(name, from: count, in: above) { return found }
            if let found = try find(name, from: count, inFilesOf: above) { return found }
        }
        return nil
    }

    /// Unrelated files of one directory have no precedence over each other, so they must agree.
    private func find(_ name: [String], from count: Int, inFilesOf directory: String)
        throws(KVConfigurationError) -> FoundValue?
    {
        guard let resolved = try files.directory(directory) else { return nil }
        for (file, entry) in resolved.files { try checkRedaction(of: name, in: entry, named: file) }
        var first: FoundValue?
        for (file, document) in resolved.layers {
            guard let found = find(name, from: count, in: document, of: file) else { continue }
            if let first, first.document != found.document {
                throw .disagreement(at: first.place, with: prefix + file)
            }
            first = first ?? found
        }
        return first
    }

    /// Looks for the components from `count` on in an entry that is not a file.
    private func find(_ name: [String], from count: Int, in entryName: String)
        throws(KVConfigurationError) -> FoundValue?
    {
        guard let entry = entries[entryName.exact], entry.format == nil else { return nil }
        try checkRedaction(of: name, in: entry, named: entryName)
        switch entry.reading {
        case .plain, .file: return nil
        case .broken(let reason):
            throw KVConfigurationError.invalidDocument(prefix + entryName, reason)
        case .document(let document): return find(name, from: count, in: document, of: entryName)
        }
    }

    private func find(
        _ name: [String], from count: Int, in document: StoredDocument, of entryName: String
    ) -> FoundValue? {
        let rest = name.dropFirst(count)
        let format: DocumentFormat = entries[entryName.exact]?.format ?? .yaml
        guard let part = document.find(rest, in: format) else { return nil }
        if case .map = part { return nil }
        let isSecretVariable =
            format == .env
            && secrets.cover(
                variable: StoredDocument.variable(rest), in: FileLayers.parent(of: entryName))
        return FoundValue(
            key: prefix + entryName,
            place: "\(rest.joined(separator: ".")) in \(prefix)\(entryName)",
            isSecret: secrets.reachBelow(name.joined(separator: ".")) || isSecretVariable
                || secrets.cover(entryName),
            bytes: nil, document: part)
    }

    /// A secret that the cache file omitted is unknown, not unset: no other layer may supply it.
    private func checkRedaction(of name: [String], in entry: StoredValue, named entryName: String)
        throws(KVConfigurationError)
    {
        guard hasReadStore, entry.lastValid?.isRedacted == true,
            secrets.cover(name.joined(separator: "."))
        else { return }
        throw KVConfigurationError.invalidDocument(
            prefix + entryName,
            "its last valid version is cached without secrets; correct the value")
    }

    private func found(_ entry: StoredValue, _ name: String) -> FoundValue {
        let isSecret = secrets.cover(name) || secrets.reachBelow(files.scope(of: entry, name))
        return FoundValue(
            key: prefix + name, place: prefix + name, isSecret: isSecret, bytes: entry.value,
            document: entry.ownDocument)
    }
}
