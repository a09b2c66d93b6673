/// Data that a template read in its last rendering. The template is rendered again when that data
/// changes.
enum TemplateDependency: Hashable, Sendable {
    case key([UInt8])
    case prefix([UInt8])
    case catalog(InstanceCatalog.Topic)
    case file(LocalInput)
    /// The addresses of a host.
    case host(String)

    /// Whether a change of these keys may affect the data.
    func isAffected(_ keys: Set<[UInt8]>) -> Bool {
        switch self {
        case .key(let key): keys.contains(key)
        case .prefix(let prefix): keys.contains { $0.starts(with: prefix) }
        case .catalog, .file, .host: false
        }
    }

    var localInput: LocalInput? { if case .file(let input) = self { input } else { nil } }

    var readsCatalog: Bool { if case .catalog = self { true } else { false } }

    /// The key prefix to watch; nil if the dependency is not on keys.
    ///
    /// For a single key it is the parent prefix: templates that read one key usually read its
    /// siblings too, and all of them then share one watch.
    var prefix: [UInt8]? {
        switch self {
        case .prefix(let prefix): return prefix
        case .key(let key):
            let slash = UInt8(ascii: "/")
            let folder = key.lastIndex(of: slash).map { key[...$0] } ?? []
            // The parent of a top-level key would be the whole store.
            return folder.contains { $0 != slash } ? Array(folder) : key
        case .catalog, .file, .host: return nil
        }
    }
}
