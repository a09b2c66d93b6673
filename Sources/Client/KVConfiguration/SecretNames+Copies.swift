import MartletConfigDocuments
import MartletTextDecoding

extension SecretNames {
    /// Adds the settings whose values are derived from secrets.
    mutating func addCopies(
        of declared: SecretNames, in entries: [ExactText: StoredValue], _ files: FileLayers
    ) {
        guard !declared.isEmpty else { return }
        var holders: [String] = []
        var copies: [ValueCopy] = []
        for (name, entry) in entries {
            // A reference can name a whole key.
            if files.hasDotenv, entry.format == nil, declared.reachBelow(name.text) {
                holders.append(name.text)
            }
            guard let document = entry.lastValid else { continue }
            let scope = files.scope(of: entry, name.text)
            copies += document.copies.map { $0.within(scope) }
            if entry.format == .env, declared.cover(name.text),
                case .file(let sections) = document.reading
            {
                holders += sections.flatMap { $0.content.settings() }.map { "\(scope).\($0.name)" }
            }
        }
        spread(from: holders, along: copies)
    }
}
