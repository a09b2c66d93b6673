import MartletTextDecoding

/// All definitions of one kind, from directories and from the store. While a file is invalid, its
/// last valid definitions stay in effect.
package struct DefinitionSet<Item: Definition>: Sendable {
    /// Parses a file. Its name determines the format and appears in errors.
    package typealias Read = @Sendable (_ bytes: [UInt8], _ name: String) -> ParsedFile<Item>

    /// The maximum number of definitions of one kind on a node.
    static var maxItems: Int { 1_000 }

    private struct File {
        var bytes: [UInt8]?
        /// The last contents that had no errors.
        var validBytes: [UInt8]?
        var validFragments: [Item.Fragment] = []
        var content = ParsedFile<Item>()
        /// Whether the file has ever been parsed completely.
        var isKnown = false
    }

    private let read: Read
    private let storedPrefix: String?
    private var files: [ExactText: File] = [:]
    /// The file names of each directory and of the store. Directories can overlap.
    private var sources: [String: Set<ExactText>] = [:]
    /// The `snapshot` from before a restart. It replaces files that are invalid when first read.
    package var restored: [ExactText: [UInt8]] = [:]

    /// Creates an empty set.
    ///
    /// - Parameter storedPrefix: the key prefix of definitions in the store; nil if there is none.
    package init(storedPrefix: String? = nil, read: @escaping Read) {
        self.storedPrefix = storedPrefix
        self.read = read
    }

    /// Whether every file has been parsed at least once, so that no definition can be missing.
    package var isComplete: Bool { files.values.allSatisfy(\.isKnown) }

    /// The contents to restore after a restart, by file name.
    package var snapshot: [ExactText: [UInt8]] {
        files.reduce(into: [:]) { snapshot, entry in
            let (name, file) = entry
            snapshot[name] = file.validBytes ?? (isStored(name.text) ? file.bytes : nil)
        }
    }

    private func isStored(_ name: String) -> Bool { storedPrefix.map(name.hasPrefix) ?? false }

    /// Replaces the files of one source: a directory or the key prefix.
    package mutating func replace(
        _ contents: [ExactText: DefinitionDirectory.Contents], under source: String
    ) {
        let previous = sources.updateValue(Set(contents.keys), forKey: source) ?? []
        for name in previous where !sources.values.contains(where: { $0.contains(name) }) {
            files[name] = nil
        }
        for (name, content) in contents {
            var file = files[name] ?? File()
            if let bytes = restored.removeValue(forKey: name) { update(&file, name.text, bytes) }
            switch content {
            case .success(let bytes): update(&file, name.text, bytes)
            case .failure(let notice) where notice.isWarning:
                file = File(isKnown: true)
                file.content.warnings = [notice]
            case .failure(let fault):
                file.content.errors = [fault]
                file.bytes = nil
            }
            files[name] = file
        }
    }

    private func update(_ file: inout File, _ name: String, _ bytes: [UInt8]) {
        guard bytes != file.bytes else { return }
        var content = read(bytes, name)
        for index in content.errors.indices { content.errors[index].file = name }
        for index in content.warnings.indices { content.warnings[index].file = name }
        if content.errors.isEmpty {
            file.validBytes = bytes
            file.validFragments = content.fragments
        } else {
            let known = Set(content.items.map(\.identity))
            for item in file.content.items where !known.contains(item.identity) {
                content.items.append(item)
                content.statedSettings[item.identity] = file.content.statedSettings[item.identity]
            }
            if content.areFragmentsGuessed, file.validBytes != nil { content.fragments = [] }
            let scopes = Set(file.validFragments.map(\.scope))
            content.fragments =
                file.validFragments + content.fragments.filter { !scopes.contains($0.scope) }
        }
        file.bytes = bytes
        file.content = content
        file.isKnown = file.isKnown || content.isFullyParsed
    }

    /// The definitions in file name order, and the errors. A definition in the store overrides a
    /// local one; two local definitions with the same identity are an error.
    package var content: ParsedFile<Item> {
        var content = ParsedFile<Item>()
        var origins: [Item.Identity: String] = [:]
        let ordered = files.sorted { $0.key < $1.key }.map { (key: $0.key.text, value: $0.value) }
        let stored = ordered.filter { isStored($0.key) }
        let local = ordered.filter { !isStored($0.key) }
        let localItems = local.flatMap(\.value.content.items)
        let referenced = Set(
            ordered.flatMap(\.value.content.items).flatMap(\.referencedFiles).map(PathName.clean))
        for (name, file) in stored + local {
            if file.content.items.isEmpty, referenced.contains(PathName.clean(name)) { continue }
            content.errors += file.content.errors
            content.warnings += file.content.warnings
            content.fragments += file.content.fragments
            for item in file.content.items {
                let earlier = origins[item.identity]
                if let earlier, isStored(earlier), !isStored(name) { continue }
                do throws(DefinitionError) {
                    try Self.checkCanAdd(for: item, in: content, definedIn: earlier)
                    let settings = file.content.statedSettings[item.identity] ?? []
                    content.items.append(
                        isStored(name) ? try item.overriding(localItems, settings: settings) : item)
                    origins[item.identity] = name
                } catch {
                    content.errors.append(
                        DefinitionError(file: name, cause: error.cause, remedy: error.remedy))
                    if content.items.count == Self.maxItems { break }
                }
            }
        }
        Item.applyFragments(in: &content)
        return content
    }

    private static func checkCanAdd(
        for item: Item, in content: ParsedFile<Item>, definedIn earlier: String?
    ) throws(DefinitionError) {
        if let earlier {
            throw DefinitionError(
                cause: "\(item.title) is already defined in \(earlier)",
                remedy: "remove one of them")
        }
        guard content.items.count < maxItems else {
            throw DefinitionError(
                cause: "\(item.title) exceeds the limit",
                remedy: "define at most \(maxItems) per node")
        }
    }
}
