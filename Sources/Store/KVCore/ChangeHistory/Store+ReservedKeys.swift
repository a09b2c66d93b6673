import EtcdWire
import PrefixMap

// The reserved keys that configure the store: validation rules, and change history retention.

/// A token that shows whether the reserved keys may have changed since it was taken.
public struct ReservedKeysState: Equatable, Sendable {
    fileprivate let store: ObjectIdentifier
    fileprivate let readCount: Int
}

/// The unparsed validation rules of a store.
public struct StoredRules: Sendable {
    /// Each rule's key prefix and text.
    public var rules: [(prefix: [UInt8], text: [UInt8])] = []
    /// The revision at which a rule was last changed or deleted.
    public var revision: Int64 = 0
    /// Whether the cluster version permits the rules that release `71f2882` cannot read.
    public var allowsExtendedRules: Bool = false
}

extension Store {
    /// Whether any validation rule exists.
    @inlinable public var hasValueRules: Bool { memory.hasRules }

    /// Whether all members can read exact rules, document rules and older JSON Schema drafts.
    public var allowsExtendedRules: Bool {
        rules.version >= ClusterRules.versionWithPurgeAndDocumentRules
    }

    /// A token that changes when a rule or retention setting changes, or the store is replaced.
    public var reservedKeysState: ReservedKeysState {
        ReservedKeysState(store: ObjectIdentifier(memory), readCount: memory.readCount)
    }

    /// Reloads the cached retention settings and validation rule revisions.
    mutating func readReservedKeys() {
        memory.isOutdated = false
        memory.readCount += 1
        guard hasMemory else { return }
        var kept: [(prefix: [UInt8], value: Int)] = []
        visit(below: ReservedKeys.history) { prefix, version in
            let text = version.withValue { String(decoding: $0, as: UTF8.self) }
            let limit = Int(text) ?? limits.keptVersions
            kept.append(
                (
                    prefix,
                    min(
                        max(limit, KeptVersions.allowed.lowerBound), KeptVersions.allowed.upperBound
                    )
                ))
        }
        var rules: [(prefix: [UInt8], value: Int64)] = []
        visit(below: ReservedKeys.rules) { rules.append(($0, $1.modRevision)) }
        let prefixes = Set(rules.map(\.prefix))
        if memory.rules.entries.contains(where: { !prefixes.contains($0.prefix) }) {
            memory.ruleDeletion = revision
        }
        (memory.keptPrefixes, memory.rules) = (PrefixMap(kept), PrefixMap(rules))
    }

    private func visit(below start: [UInt8], _ visit: ([UInt8], VersionStorage) -> Void) {
        // No reserved prefix ends with the byte 255.
        let end = start.dropLast() + [start[start.count - 1] + 1]
        reader.visit(KeyRange(key: start[...], rangeEnd: end[...]), at: .max) { version in
            visit(version.withKey { Array($0.dropFirst(start.count)) }, version)
            return true
        }
    }

    /// Returns the unparsed validation rules.
    public func storedRules() -> StoredRules {
        var stored = StoredRules(
            revision: memory.ruleDeletion, allowsExtendedRules: allowsExtendedRules)
        guard hasMemory else { return stored }
        visit(below: ReservedKeys.rules) { prefix, version in
            stored.rules.append((prefix, version.withValue { [UInt8]($0) }))
            stored.revision = max(stored.revision, version.modRevision)
        }
        return stored
    }

    /// Fails if the key's validation rule is newer than the rules that the receiving member checked
    /// the value against. A permission error takes precedence, so that an unauthorized client
    /// learns nothing about the rules.
    func checkRules(
        of entry: ArraySlice<UInt8>, _ request: PutRequest, _ rights: Rights?
    ) throws(EtcdError) {
        let known = EntryExtras(decoding: Envelope(again: entry).extras).checkedRules
        do throws(EtcdError) {
            try checkRules(knownAt: known, request)
        } catch {
            try rights?.check(request, in: leasedKeys.reader)
            throw error
        }
    }

    /// Fails if any put in either branch has a newer validation rule than the request was checked
    /// against.
    func checkRules(
        of entry: ArraySlice<UInt8>, _ request: TxnRequest, _ rights: Rights? = nil
    ) throws(EtcdError) {
        let known = EntryExtras(decoding: Envelope(again: entry).extras).checkedRules
        do throws(EtcdError) {
            try request.forEachWrite { write throws(EtcdError) in
                if case .put(let put) = write { try checkRules(knownAt: known, put) }
            }
        } catch {
            try rights?.check(request, in: leasedKeys.reader)
            throw error
        }
    }

    private func checkRules(
        knownAt revision: Int64, _ request: PutRequest
    ) throws(EtcdError) {
        guard !request.ignoreValue, let change = lastRuleChange(for: request.key),
            max(change, memory.ruleDeletion) > revision
        else { return }
        throw .ruleChanged(for: request.key)
    }

    /// Returns the revision at which a rule that may apply to a key last changed, or nil if there
    /// is none.
    private func lastRuleChange(for key: ArraySlice<UInt8>) -> Int64? {
        guard allowsExtendedRules else { return memory.rules.entry(for: key)?.value }
        // The longest prefix may hold another key's exact rule, and apply does not read rules.
        return memory.rules.entries(for: key).lazy.map(\.value).max()
    }
}
