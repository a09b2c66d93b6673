import NIOCore

/// One open stream.
struct Stream {
    /// The stream ID; 0 marks a free slot.
    var id: UInt32 = 0
    /// A number that the owner associates with the stream.
    var tag: UInt64 = 0
    /// The peer has sent END_STREAM.
    var isRemoteClosed = false
    /// We have sent END_STREAM.
    var isLocalClosed = false
    /// We have sent our first header block.
    var hasSentHeaders = false
    /// The peer has sent its first header block.
    var hasReceivedHeaders = false
    /// The stream is in the engine's send queue.
    var isQueued = false
    /// The owner must be notified when the stream's backlog has drained.
    var awaitsDrain = false
    var sendWindow = SendWindow(0)
    var receiveWindow = ReceiveWindow(0)
    /// The bytes of delivered messages that the owner has not consumed.
    var unconsumedBytes = 0
    /// The body bytes still expected from `content-length`; -1 without that header.
    var promisedBodyBytes = -1
    /// The response is complete, so the client may stop sending before `content-length` is reached.
    var mayEndEarly: Bool = false
    var assembly = MessageAssembly()
    /// The bytes of the current outgoing message that the owner has not supplied yet.
    var owedBytes = 0
    /// Message bytes (prefixes included) that wait for a window or the socket.
    var unsent: ByteBuffer?
    /// The header block that ends the stream after `unsent`. An empty block means END_STREAM on
    /// DATA.
    var unsentEnd: [UInt8]?

    var unsentBytes: Int { unsent?.readableBytes ?? 0 }

    /// Initializes a free slot for a new stream. Its buffers are already empty, so the common short
    /// stream touches no reference count.
    mutating func open(_ id: UInt32, sendWindow: SendWindow, receiveWindow: ReceiveWindow) {
        self.id = id
        self.sendWindow = sendWindow
        self.receiveWindow = receiveWindow
        tag = 0
        isRemoteClosed = false
        isLocalClosed = false
        hasSentHeaders = false
        hasReceivedHeaders = false
        isQueued = false
        awaitsDrain = false
        unconsumedBytes = 0
        promisedBodyBytes = -1
        mayEndEarly = false
        owedBytes = 0
    }

    /// Frees the stream's slot.
    mutating func close() {
        id = 0
        if !assembly.isEmpty || assembly.acceptsGzip || assembly.isUnframed {
            assembly = MessageAssembly()
        }
        if unsent != nil { unsent = nil }
        if unsentEnd != nil { unsentEnd = nil }
    }
}

/// The open streams of one connection, indexed by ID.
///
/// Streams are stored in the slots of one array, so that they are modified in place. The index is a
/// hash table with linear probing. IDs ascend and most streams are short, so a multiplicative hash
/// spreads them well. The factor is random per process, so that a peer cannot choose IDs that
/// collide.
package struct StreamTable {
    private static let maxRetainedSlots = 1_024
    private static let processFactor = UInt64.random(in: .min ... .max) | 1

    package private(set) var count = 0
    /// A copy of `processFactor`, which avoids the lazy initialization check on each access.
    private let factor = Self.processFactor
    private var slots: [Stream] = []
    private var freeSlots: [Int] = []
    /// Each entry is a slot number + 1, or 0 if empty. The size is a power of two and at least
    /// twice the count.
    private var index: [UInt32] = .init(repeating: 0, count: 16)
    private var shift: UInt64 = 60
    /// The most recently added stream, which most frames refer to. Three of a call's seven lookups
    /// hit it.
    private var newest: (id: UInt32, slot: Int) = (0, 0)

    /// The indices of all slots, used or free. Each is valid for the subscript.
    var slotIndices: Range<Int> { slots.indices }

    subscript(slot: Int) -> Stream {
        _read { yield slots[slot] }
        _modify { yield &slots[slot] }
    }

    private func home(_ id: UInt32) -> Int {
        Int(truncatingIfNeeded: (UInt64(id) &* factor) >> shift)
    }

    /// Returns the slot of an open stream.
    func find(_ id: UInt32) -> Int? {
        if id == newest.id, id != 0 { return newest.slot }
        let mask = index.count - 1
        var place = home(id)
        while index[place] != 0 {
            let slot = Int(index[place]) - 1
            if slots[slot].id == id { return slot }
            place = (place + 1) & mask
        }
        return nil
    }

    /// Adds a new stream and returns its slot.
    mutating func insert(
        _ id: UInt32, sendWindow: SendWindow, receiveWindow: ReceiveWindow
    ) -> Int {
        precondition(id != 0 && find(id) == nil, "stream inserted twice")
        if (count + 1) * 2 > index.count { grow() }
        let slot: Int
        if let free = freeSlots.popLast() {
            slot = free
        } else {
            slot = slots.count
            slots.append(Stream())
        }
        slots[slot].open(id, sendWindow: sendWindow, receiveWindow: receiveWindow)
        count += 1
        link(slot)
        newest = (id, slot)
        return slot
    }

    private mutating func link(_ slot: Int) {
        let mask = index.count - 1
        var place = home(slots[slot].id)
        while index[place] != 0 { place = (place + 1) & mask }
        index[place] = UInt32(slot + 1)
    }

    private mutating func grow() {
        index = .init(repeating: 0, count: index.count * 2)
        shift -= 1
        for slot in slots.indices where slots[slot].id != 0 { link(slot) }
    }

    /// Removes the stream in a slot and frees its buffers. This may invalidate all slot numbers.
    mutating func remove(_ slot: Int) {
        let mask = index.count - 1
        var hole = home(slots[slot].id)
        while index[hole] != UInt32(slot + 1) { hole = (hole + 1) & mask }
        // Backward-shift deletion: move each later entry of the run into the hole if its probe
        // sequence allows.
        var place = hole
        while true {
            place = (place + 1) & mask
            guard index[place] != 0 else { break }
            let wanted = home(slots[Int(index[place]) - 1].id)
            if (place &- wanted) & mask >= (place &- hole) & mask {
                index[hole] = index[place]
                hole = place
            }
        }
        index[hole] = 0
        if newest.slot == slot { newest.id = 0 }
        slots[slot].close()
        freeSlots.append(slot)
        count -= 1
        // Release the slots of a connection that was busy and is now idle.
        if count == 0, slots.count > Self.maxRetainedSlots { self = StreamTable() }
    }

    /// Rebuilds a table whose slots are mostly free, which changes all slot numbers. Returns whether
    /// it did.
    mutating func shrink() -> Bool {
        guard slots.count > 2 * count + 8 else { return false }
        let open: [Stream] = slots.filter { $0.id != 0 }
        self = StreamTable()
        for stream in open {
            let slot: Int = insert(
                stream.id, sendWindow: stream.sendWindow, receiveWindow: stream.receiveWindow)
            slots[slot] = stream
        }
        return true
    }
}

/// The streams that we reset most recently. Frames that the peer sent before it received the reset
/// are ignored (RFC 9113 section 5.1). Frames on older closed streams are errors.
struct RecentlyReset {
    static let capacity = 256
    private var ids: [UInt32] = []
    private var next = 0

    mutating func insert(_ id: UInt32) {
        if ids.count < Self.capacity {
            ids.append(id)
        } else {
            ids[next] = id
            next = (next + 1) % Self.capacity
        }
    }

    func contains(_ id: UInt32) -> Bool { ids.contains(id) }
}
