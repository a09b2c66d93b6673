import EtcdWire
import MartletPrefixMap

// The reserved keys that configure the store: validation rules, and change history retention.

/// A token that shows whether the reserved keys may have changed since it was taken.
public struct ReservedKeysState: Equatable, Sendable {
    fileprivate let store: ObjectIdentifier
    fileprivate let readCount: Int
}

/// The unparsed validation rules of a store.
public struct StoredValidationRules: Sendable {
    /// Each rule's key prefix and text.
    public var rules: [(prefix: [UInt8], text: [UInt8])] = []
    /// The revision at which a rule was last changed or deleted.
    public var revision: Int64 = 0
}

extension Store {
    /// Whether any validation rule exists.
    @inlinable public var hasValidationRules: Bool { extensionState.hasRules }

    /// A token that changes when a rule or retention setting changes, or the store is replaced.
    public var reservedKeysState: ReservedKeysState {
        ReservedKeysState(
            store: ObjectIdentifier(extensionState),
            readCount: extensionState.reservedKeys.readCount)
    }

    /// Reloads the cached retention settings and validation rule revisions.
    mutating func readReservedKeys() {
        extensionState.reservedKeys.isOutdated = false
        extensionState.reservedKeys.readCount += 1
        guard supportsChangeHistory else { return }
        var kept: [(prefix: [UInt8], value: Int)] = []
        visit(below: ReservedKeys.history) { prefix, version in
            let text = version.withValue { String(decoding: $0, as: UTF8.self) }
            let limit = Int(text) ?? limits.retainedVersions
            kept.append(
                (
                    prefix,
                    min(
                        max(limit, RetainedVersions.allowed.lowerBound),
                        RetainedVersions.allowed.upperBound
                    )
                ))
        }
        var rules: [(prefix: [UInt8], value: Int64)] = []
        visit(below: ReservedKeys.rules) { rules.append(($0, $1.modRevision)) }
        let prefixes = Set(rules.map(\.prefix))
        if extensionState.reservedKeys.ruleRevisions.entries.contains(where: {
            !prefixes.contains($0.prefix)
        }) {
            extensionState.reservedKeys.ruleDeletion = revision
        }
        extensionState.reservedKeys.retainedPrefixes = PrefixMap(kept)
        extensionState.reservedKeys.ruleRevisions = PrefixMap(rules)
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
    public func storedValidationRules() -> StoredValidationRules {
        var stored = StoredValidationRules(
            revision: extensionState.reservedKeys.ruleDeletion)
        guard supportsChangeHistory else { return stored }
        visit(below: ReservedKeys.rules) { prefix, version in
            stored.rules.append((prefix, version.withValue { [UInt8]($0) }))
            stored.revision = max(stored.revision, version.modRevision)
        }
        return stored
    }

    /// Returns the secret marks that can cover these keys. It seeks from each prefix of a key to
    /// the next one that may have a mark, so it does not read the other marks.
    package func secretMarks(for keys: [ArraySlice<UInt8>]) -> SecretMarks {
        let start: Int = ReservedKeys.secrets.count
        var marks: [SecretMarks.Mark] = []
        for key in keys {
            let isStaged: Bool = key.starts(with: ReservedKeys.newValues)
            var end: [UInt8] = ReservedKeys.secrets
            end += key.dropFirst(isStaged ? ReservedKeys.newValues.count : 0)
            end.append(0)
            var length: Int = start
            while length < end.count {
                let range = KeyRange(key: end[..<length], rangeEnd: end[...])
                length = end.count
                reader.visit(range, at: .max) { version in
                    let name: [UInt8] = version.withKey { Array($0) }
                    let shared: Int = zip(name, end).prefix { $0.0 == $0.1 }.count
                    if shared == name.count {
                        let text: [UInt8] = version.withValue { Array($0) }
                        marks.append(SecretMarks.Mark(prefix: name[start...], text: text))
                    }
                    length = shared + 1
                    return false
                }
            }
        }
        return SecretMarks(marks)
    }

    /// Fails if the key's validation rule is newer than the rules that the receiving member checked
    /// the value against. A permission error takes precedence, so that an unauthorized client
    /// learns nothing about the rules.
    func checkRules(
        of entry: ArraySlice<UInt8>, _ request: PutRequest, _ permissions: EffectivePermissions?
    ) throws(EtcdError) {
        let known = EntryExtras(decoding: Envelope(redecoding: entry).extras).ruleRevision
        do throws(EtcdError) {
            try checkRules(knownAt: known, request)
        } catch {
            try permissions?.check(request, in: leasedKeys.reader)
            throw error
        }
    }

    /// Fails if any put in either branch has a newer validation rule than the request was checked
    /// against.
    func checkRules(
        of entry: ArraySlice<UInt8>, _ request: TxnRequest,
        _ permissions: EffectivePermissions? = nil
    ) throws(EtcdError) {
        let known = EntryExtras(decoding: Envelope(redecoding: entry).extras).ruleRevision
        do throws(EtcdError) {
            try request.forEachWrite { write throws(EtcdError) in
                if case .put(let put) = write { try checkRules(knownAt: known, put) }
            }
        } catch {
            try permissions?.check(request, in: leasedKeys.reader)
            throw error
        }
    }

    private func checkRules(
        knownAt revision: Int64, _ request: PutRequest
    ) throws(EtcdError) {
        guard !request.ignoreValue, let change = lastRuleChange(for: request.key),
            max(change, extensionState.reservedKeys.ruleDeletion) > revision
        else { return }
        throw .ruleChanged(for: request.key)
    }

    /// Returns the revision at which a rule that may apply to a key last changed, or nil if there
    /// is none.
    private func lastRuleChange(for key: ArraySlice<UInt8>) -> Int64? {
        guard versionRecord.clusterVersion >= ClusterVersionRecord.versionWithPurgeAndDocumentRules
        else {
            return extensionState.reservedKeys.ruleRevisions.entry(for: key)?.value
        }
        // The longest prefix may hold another key's exact rule, and apply does not read rules.
        return extensionState.reservedKeys.ruleRevisions.entries(for: key).lazy.map(\.value).max()
    }
}
