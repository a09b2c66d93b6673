import CMartletPrefetch

/// The fixed part of a version; key and value bytes follow it in the same allocation.
struct VersionHeader {
    /// The revision at which the key was last created.
    let createRevision: Int64
    /// The revision of this change.
    let modRevision: Int64
    /// Changes since the creation, 1 for the creating put, 0 for a deletion.
    let version: Int64
    /// The lease the key is attached to, 0 for none.
    let lease: Int64
    /// The version that this one replaced, until compaction unlinks it.
    var previous: VersionStorage?
    /// The change's position among those of its revision.
    let subRevision: UInt32
    let keyLength: UInt32
    let valueLength: UInt32
}

/// One version of one key, in one allocation.
///
/// All fields are written before the object is shared, and only `header.previous` changes
/// afterwards. Only the store's owner writes it, when it trims after a compaction and no view can
/// still follow the link (`Store.compactStep(budget:)`). The object is therefore safe to read from
/// any thread, which the `Sendable` types that contain it rely on.
final class VersionStorage: ManagedBuffer<VersionHeader, UInt8> {
    /// Creates a version. `fill` receives a buffer of the exact size, and must write the key and
    /// then the value.
    static func make(
        createRevision: Int64, modRevision: Int64, version: Int64, lease: Int64,
        subRevision: UInt32, previous: VersionStorage?,
        keyLength: Int, valueLength: Int, fill: (UnsafeMutableRawBufferPointer) -> Void
    ) -> VersionStorage {
        // Initialise the header in place, because a copy would retain `previous` once more.
        let buffer = VersionStorage.create(minimumCapacity: keyLength + valueLength) { _ in
            VersionHeader(
                createRevision: createRevision, modRevision: modRevision, version: version,
                lease: lease, previous: previous, subRevision: subRevision,
                keyLength: UInt32(keyLength), valueLength: UInt32(valueLength))
        }
        // `create` on a subclass of ManagedBuffer returns an instance of that subclass.
        let storage = unsafeDowncast(buffer, to: VersionStorage.self)
        storage.withUnsafeMutablePointerToElements {
            fill(UnsafeMutableRawBufferPointer(start: $0, count: keyLength + valueLength))
        }
        return storage
    }

    /// A version with copies of these bytes.
    static func make(
        createRevision: Int64, modRevision: Int64, version: Int64, lease: Int64,
        subRevision: UInt32, previous: VersionStorage? = nil,
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer
    ) -> VersionStorage {
        make(
            createRevision: createRevision, modRevision: modRevision, version: version,
            lease: lease, subRevision: subRevision, previous: previous,
            keyLength: key.count, valueLength: value.count
        ) { buffer in
            // The buffer is exactly as long as key and value, and neither can overlap a new
            // allocation.
            if let base = buffer.baseAddress {
                if let bytes = key.baseAddress {
                    base.copyMemory(from: bytes, byteCount: key.count)
                }
                if let bytes = value.baseAddress {
                    (base + key.count).copyMemory(from: bytes, byteCount: value.count)
                }
            }
        }
    }

    /// Links this version to the one that it replaced in the tree, taking over the tree's
    /// reference.
    func follow(_ replaced: consuming VersionStorage?) {
        withUnsafeMutablePointerToHeader { $0.pointee.previous = replaced.take() }
    }

    /// Unlinks a long chain step by step: releasing it recursively would exhaust the stack.
    deinit {
        var next = takePrevious()
        while next != nil, isKnownUniquelyReferenced(&next) {
            next = next?.takePrevious()
        }
    }

    /// Unlinks the older versions and returns them.
    func takePrevious() -> VersionStorage? {
        withUnsafeMutablePointerToHeader { $0.pointee.previous.take() }
    }

    // Read through the pointer, because each access to `header` has an exclusivity check of about
    // 80 instructions. Nothing mutates the header during the read.
    @inline(__always) private func field<Value>(_ path: (borrowing VersionHeader) -> Value) -> Value
    {
        withUnsafeMutablePointerToHeader { path($0.pointee) }
    }

    @inline(__always) var createRevision: Int64 { field { $0.createRevision } }
    @inline(__always) var modRevision: Int64 { field { $0.modRevision } }
    @inline(__always) var version: Int64 { field { $0.version } }
    @inline(__always) var lease: Int64 { field { $0.lease } }
    @inline(__always) var subRevision: UInt32 { field { $0.subRevision } }
    @inline(__always) var previous: VersionStorage? { field { $0.previous } }
    /// The previous version without a retain, for scans whose view keeps it alive.
    @inline(__always) var unretainedPrevious: Unmanaged<VersionStorage>? {
        field { $0.previous.map(Unmanaged.passUnretained) }
    }
    @inline(__always) var isTombstone: Bool { version == 0 }
    @inline(__always) var keyLength: Int { Int(field { $0.keyLength }) }
    @inline(__always) var valueLength: Int { Int(field { $0.valueLength }) }

    /// The quota charged for the version: its key and value bytes plus a fixed overhead.
    var logicalBytes: UInt64 { UInt64(keyLength + valueLength) + StoreLimits.versionOverheadBytes }

    // `make` allocated the key and value lengths in the header, and `fill` initialised them. The
    // buffer lives as long as `self`, which the closures below do not outlive.
    /// The key's bytes, valid during `body`.
    @inline(__always)
    func withKey<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        withUnsafeMutablePointers { header, elements in
            body(UnsafeRawBufferPointer(start: elements, count: Int(header.pointee.keyLength)))
        }
    }

    /// The value's bytes, valid during `body`.
    @inline(__always)
    func withValue<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        withUnsafeMutablePointers { header, elements in
            body(
                UnsafeRawBufferPointer(
                    start: elements + Int(header.pointee.keyLength),
                    count: Int(header.pointee.valueLength)))
        }
    }

    /// The key bytes followed by the value bytes, valid during `body`.
    func withContents<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        withUnsafeMutablePointers { header, elements in
            let count = Int(header.pointee.keyLength) + Int(header.pointee.valueLength)
            return body(UnsafeRawBufferPointer(start: elements, count: count))
        }
    }

    /// Returns the version of this key that was current at `revision`, which may be a tombstone.
    /// Returns nil if the key did not exist yet or that version has been compacted.
    ///
    /// - Parameter steps: rises by the number of later versions.
    func version(at revision: Int64, steps: inout Int) -> VersionStorage? {
        if modRevision <= revision { return self }
        var candidate: VersionStorage? = self
        while let later = candidate, later.modRevision > revision {
            candidate = later.previous
            steps += 1
        }
        return candidate
    }
}

extension Unmanaged<VersionStorage> {
    /// The size of a version with a 256-byte value. The CPU prefetches the rest of a longer one by
    /// itself.
    private static var prefetchedBytes: Int { 384 }

    /// Prefetches the version. Consecutive versions are scattered in memory, and prefetching halves
    /// the time to encode a snapshot's content.
    @inline(__always) func prefetch() { martlet_prefetch(toOpaque(), Self.prefetchedBytes) }

    /// Prefetches the header and the start of the key.
    @inline(__always) func prefetchKey() { martlet_prefetch(toOpaque(), 128) }

    /// Prefetches the reference count.
    @inline(__always) func prefetchReferenceCount() { martlet_prefetch(toOpaque(), 1) }
}

/// One version of one key: the key-value that a put stored, or the tombstone of a deletion.
///
/// It is a cheap reference that keeps the bytes alive. It is `@unchecked Sendable` because it
/// exposes only immutable data; see `VersionStorage`.
public struct KeyVersion: @unchecked Sendable {
    let storage: VersionStorage

    init(_ storage: VersionStorage) {
        self.storage = storage
    }

    /// A copy of the key's bytes.
    public var key: [UInt8] { storage.withKey { [UInt8]($0) } }
    /// The key's bytes, valid during `body`.
    @inline(__always) public func withKey(_ body: (UnsafeRawBufferPointer) -> Void) {
        storage.withKey(body)
    }
    /// The value; empty for a deletion.
    public var value: [UInt8] { storage.withValue { [UInt8]($0) } }
    /// The revision at which the key was last created; 0 for a deletion.
    public var createRevision: Int64 { storage.createRevision }
    /// The revision of this change.
    public var modRevision: Int64 { storage.modRevision }
    /// Changes since the creation, starting at 1; 0 for a deletion.
    public var version: Int64 { storage.version }
    /// The lease the key is attached to, 0 for none.
    public var lease: Int64 { storage.lease }
    /// Whether the change deleted the key.
    public var isDeletion: Bool { storage.isTombstone }
    /// The combined length of the key and the value.
    public var byteCount: Int { storage.keyLength + storage.valueLength }
}
