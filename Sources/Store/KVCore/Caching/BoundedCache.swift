/// A cache that evicts only what an insertion needs, in constant time.
///
/// The victim is the least recently used of a few sampled entries. With exact LRU, clients that
/// return in turn would all miss as soon as there is one too many.
package struct BoundedCache<Key: Hashable, Value>: ~Copyable {
    private struct Entry {
        let key: Key
        let value: Value
        let cost: Int
        var lastUse: UInt64
    }

    private static var sampleCount: Int { 8 }

    private let capacity: Int
    private var entries: [Entry] = []
    private var slots: [Key: Int] = [:]
    private var totalCost: Int = 0
    private var clock: UInt64 = 0
    /// A deterministic source of samples.
    private var sampler = RollingHash()

    /// Creates a cache whose entries cost at most `capacity` together.
    package init(capacity: Int) { self.capacity = capacity }

    /// Returns a key's value, and counts that as a use.
    package mutating func value(for key: Key) -> Value? {
        guard let slot = slots[key] else { return nil }
        clock += 1
        entries[slot].lastUse = clock
        return entries[slot].value
    }

    /// Adds or replaces a value. One that alone exceeds the capacity is not kept.
    package mutating func insert(_ value: Value, for key: Key, cost: Int = 1) {
        remove(key)
        guard cost <= capacity else { return }
        while totalCost + cost > capacity { evict() }
        clock += 1
        slots[key] = entries.count
        entries.append(Entry(key: key, value: value, cost: cost, lastUse: clock))
        totalCost += cost
    }

    /// Removes a key's value, if it has one.
    package mutating func remove(_ key: Key) {
        guard let slot = slots.removeValue(forKey: key) else { return }
        entries.swapAt(slot, entries.count - 1)
        totalCost -= entries.removeLast().cost
        if slot < entries.count { slots[entries[slot].key] = slot }
    }

    private mutating func evict() {
        var victim: Int = entries.count - 1
        for _ in 0..<Self.sampleCount {
            sampler.combine(clock)
            let slot = Int(sampler.value % UInt64(entries.count))
            if entries[slot].lastUse < entries[victim].lastUse { victim = slot }
        }
        remove(entries[victim].key)
    }
}
