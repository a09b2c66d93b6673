import EtcdWire
import FoundationEssentials
import KVClient

/// A value that may be read only when it is needed, because a directory may not fit into memory.
package struct PlannedValue: Sendable {
    package let byteCount: Int
    package let read: @Sendable () throws -> Data

    package init(_ value: Data) { self.init(byteCount: value.count) { value } }

    package init(byteCount: Int, read: @escaping @Sendable () throws -> Data) {
        self.byteCount = byteCount
        self.read = read
    }
}

/// One step of a plan.
package struct KeyOperation: Sendable {
    enum Action: Sendable {
        /// Nil keeps the value, and changes only the lease.
        case put(PlannedValue?)
        case delete
        case read(Etcd.RangeRequest)
    }

    package internal(set) var keys: KeyRange
    let action: Action
    /// The key's mod revision when the plan was made, where 0 means absent; nil if it was not read.
    package var storedRevision: Int64?
    /// Whether the key must still have `storedRevision`.
    package var isConditional: Bool = false
    /// Whether the key, which must exist, stays attached to its lease.
    package var keepsLease: Bool = false
    /// Otherwise, the lease to attach it to, or 0.
    package var lease: Int64 = 0
    package var returnsPrevious: Bool = false
    /// The old and the new pair, if the planner has both.
    var difference: StateDifference.Item?
    /// Whether a deletion leaves out the secret marks in its range.
    var sparesMarks: Bool = false

    package static func put(_ key: some Sequence<UInt8>, _ value: PlannedValue?) -> KeyOperation {
        KeyOperation(keys: .key(Array(key)), action: .put(value))
    }

    package static func delete(_ selection: Selection) -> KeyOperation {
        KeyOperation(keys: selection.range, action: .delete)
    }

    package static func delete(key: some Sequence<UInt8>) -> KeyOperation {
        KeyOperation(keys: .key(Array(key)), action: .delete)
    }

    package static func read(_ range: KeyRange, _ request: Etcd.RangeRequest) -> KeyOperation {
        KeyOperation(keys: range, action: .read(request))
    }

    /// This operation, on the condition that its key still has this mod revision.
    package func expecting(_ revision: Int64) -> KeyOperation {
        var operation: KeyOperation = self
        operation.storedRevision = revision
        operation.isConditional = true
        return operation
    }

    /// The key, or the start of the range.
    package var key: Data { Data(keys.start) }
    package var isDeletion: Bool { if case .delete = action { true } else { false } }
    package var isCreation: Bool { isPut && storedRevision == 0 }
    var isPut: Bool { if case .put = action { true } else { false } }
    var hasValue: Bool { if case .put(_?) = action { true } else { false } }

    var byteCount: Int {
        guard case .put(let value?) = action else { return keys.start.count }
        return keys.start.count + value.byteCount
    }

    /// Nil unless it is a put with a value.
    func value() throws -> Data? {
        guard case .put(let value?) = action else { return nil }
        return try value.read()
    }

    var deletedRanges: [KeyRange] {
        guard isDeletion else { return [] }
        return sparesMarks ? keys.removing(prefix: ReservedKeys.secrets) : [keys]
    }
}

extension KeyOperation {
    /// Turns the old pair of a difference into the new one.
    init(_ item: StateDifference.Item) {
        let write: KeyOperation =
            item.new.map { .put(item.key, PlannedValue($0.value)) } ?? .delete(key: item.key)
        self = write.expecting(item.old?.modRevision ?? 0)
        lease = item.new?.lease ?? 0
        difference = item
    }
}
