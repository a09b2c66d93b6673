import KVClient
import KVRollouts
import MartletTextDecoding

/// Whether staged values reach the program, after profiles and longer keys have overridden them.
extension StoredConfiguration {
    /// What the program can read.
    private struct Visible: Equatable {
        var texts: [ExactText: [UInt8]] = [:]
        /// By the document's key and the setting's path.
        var settings: [[ExactText]: StoredDocument] = [:]
        var errors: [KVConfigurationError]
    }

    var comparison: StagedChange.Comparison {
        { [self] in overridden(by: $0).visible != overridden(by: $1).visible }
    }

    private func overridden(by overrides: StagedChange.Overrides) -> StoredConfiguration {
        var staged = StagedKeys()
        staged.all = Set(overrides.keys)
        let events: [Etcd.Event] = overrides.map { key, value in
            var event = Etcd.Event()
            event.type = value == nil ? .delete : .put
            event.kv.key = key.kvBytes
            event.kv.value = (value ?? []).kvBytes
            return event
        }
        var copy: StoredConfiguration = self
        _ = copy.apply(events, staged: staged)
        return copy
    }

    private var visible: Visible {
        var visible = Visible(errors: errors())
        for (name, entry) in entries {
            if case .document(let document) = entry.reading, uses[name] == .parts {
                add(document, of: name, at: name.text, to: &visible)
            } else if entry.format == nil || uses[name].contains(.whole) {
                visible.texts[name] = entry.value
            }
        }
        for (file, document) in files.appliedLayers {
            guard let entry = entries[file.exact] else { continue }
            add(document, of: file.exact, at: files.scope(of: entry, file), to: &visible)
        }
        return visible
    }

    private func add(
        _ part: StoredDocument, of key: ExactText, at path: String, to visible: inout Visible
    ) {
        guard case .map(let members) = part else {
            let name: ExactText = path.replacing(".", with: "/").exact
            if entries[name] == nil { visible.settings[[key, path.exact]] = part }
            return
        }
        for (name, member) in members {
            add(member, of: key, at: path.isEmpty ? name : path + "/" + name, to: &visible)
        }
    }
}
