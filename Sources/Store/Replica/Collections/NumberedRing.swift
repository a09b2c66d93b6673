import MartletBounds

/// A map for keys that are added in roughly ascending order and removed in roughly the same order.
///
/// Insertion, lookup and removal take amortized O(1) time and do not allocate. An element that
/// stays while thousands of later ones are removed moves to an overflow dictionary, so that their
/// slots can be freed.
public struct NumberedRing<Element>: ~Copyable {
    // One slot per number, starting at the oldest element that is not in the overflow dictionary. A
    // slot is nil if its element was removed or never added.
    @usableFromInline var slots: [Element?] = []
    @usableFromInline var head = 0
    @usableFromInline var overflow: [UInt64: Element] = [:]
    @usableFromInline var end: UInt64
    @usableFromInline var held = 0

    /// The largest gap before a new number that is filled with empty slots. A larger gap moves all
    /// elements to the overflow dictionary.
    @usableFromInline static var maxGap: UInt64 { 64 }

    /// Creates an empty ring. Numbers may start anywhere, and wrap around.
    @inlinable public init(firstNumber: UInt64) { end = firstNumber }

    /// The number that the next appended element gets.
    @inlinable public var nextNumber: UInt64 { end }
    /// The number of elements.
    @inlinable public var count: Int { held }

    @inlinable func slot(of number: UInt64) -> Int? {
        let age = end &- number
        guard age > 0 && age <= UInt64(slots.count - head) else { return nil }
        return slots.count - Int(age)
    }

    /// Adds an element with the next number, and returns that number.
    @inlinable public mutating func append(_ element: consuming Element) -> UInt64 {
        let number = end
        slots.append(element)
        end &+= 1
        held += 1
        let used = slots.count - head
        if used > 1_024, used > 8 * (held - overflow.count) { moveToOverflow() }
        return number
    }

    @usableFromInline mutating func moveToOverflow() {
        Bound.ringSetAside.reached()
        for place in head..<slots.count {
            guard let element = slots[place] else { continue }
            overflow[end &- UInt64(slots.count - place)] = element
        }
        slots.removeAll(keepingCapacity: true)
        head = 0
    }

    /// Adds an element with a number that is not in use.
    @inlinable public mutating func insert(_ element: consuming Element, at number: UInt64) {
        let gap = number &- end
        if gap <= Self.maxGap {
            for _ in 0..<gap {
                slots.append(nil)
                end &+= 1
            }
            _ = append(element)
        } else if let place = slot(of: number) {
            slots[place] = element
            held += 1
        } else if gap < .max / 2 {
            moveToOverflow()
            end = number
            _ = append(element)
        } else {
            overflow[number] = element
            held += 1
        }
    }

    /// The element with this number, if there is one.
    @inlinable public subscript(number: UInt64) -> Element? {
        if let place = slot(of: number) { return slots[place] }
        return overflow.isEmpty ? nil : overflow[number]
    }

    /// Modifies the element with this number in place, if there is one.
    @inlinable public mutating func update(_ number: UInt64, _ change: (inout Element) -> Void) {
        if let place = slot(of: number) {
            if slots[place] != nil { change(&slots[place]!) }
        } else if overflow[number] != nil {
            change(&overflow[number]!)
        }
    }

    /// Removes and returns the element with this number.
    @inlinable public mutating func remove(_ number: UInt64) -> Element? {
        guard let place = slot(of: number) else {
            guard !overflow.isEmpty, let element = overflow.removeValue(forKey: number) else {
                return nil
            }
            held -= 1
            return element
        }
        guard let element = slots[place].take() else { return nil }
        held -= 1
        while head < slots.count, slots[head] == nil { head += 1 }
        if head == slots.count {
            slots.removeAll(keepingCapacity: true)
            head = 0
        } else if head > 1_024, head > slots.count / 2 {
            dropLeadingSlots()
        }
        return element
    }

    @usableFromInline mutating func dropLeadingSlots() {
        Bound.ringShortened.reached()
        slots.removeFirst(head)
        head = 0
    }

    /// The numbers of all elements, oldest first.
    @inlinable public var numbers: [UInt64] {
        // Sort by age, because the numbers may have wrapped around.
        overflow.keys.sorted { end &- $0 > end &- $1 }
            + (head..<slots.count).compactMap { place in
                slots[place] == nil ? nil : end &- UInt64(slots.count - place)
            }
    }
}
