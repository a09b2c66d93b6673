import Bounds

/// A map for keys that are added in roughly ascending order and removed in roughly the same order.
///
/// Insertion, lookup and removal take amortized O(1) time and do not allocate. An element that
/// stays while thousands of later ones are removed moves to an overflow dictionary, so that their
/// slots can be freed.
public struct NumberedRing<Element> {
    // One slot per number, starting at the oldest element that is not in the overflow dictionary. A
    // slot is nil if its element was removed or never added.
    @usableFromInline var places: [Element?] = []
    @usableFromInline var head = 0
    @usableFromInline var aside: [UInt64: Element] = [:]
    @usableFromInline var end: UInt64
    @usableFromInline var held = 0

    /// The largest gap before a new number that is filled with empty slots. A larger gap moves all
    /// elements to the overflow dictionary.
    @usableFromInline static var widestGap: UInt64 { 64 }

    /// Creates an empty ring. Numbers may start anywhere, and wrap around.
    @inlinable public init(firstNumber: UInt64) { end = firstNumber }

    /// The number that the next appended element gets.
    @inlinable public var nextNumber: UInt64 { end }
    /// The number of elements.
    @inlinable public var count: Int { held }

    @inlinable func place(of number: UInt64) -> Int? {
        let age = end &- number
        guard age > 0 && age <= UInt64(places.count - head) else { return nil }
        return places.count - Int(age)
    }

    /// Adds an element with the next number, and returns that number.
    @inlinable public mutating func append(_ element: consuming Element) -> UInt64 {
        let number = end
        places.append(element)
        end &+= 1
        held += 1
        let used = places.count - head
        if used > 1_024, used > 8 * (held - aside.count) { setAside() }
        return number
    }

    @usableFromInline mutating func setAside() {
        Bound.ringSetAside.reached()
        for place in head..<places.count {
            guard let element = places[place] else { continue }
            aside[end &- UInt64(places.count - place)] = element
        }
        places.removeAll(keepingCapacity: true)
        head = 0
    }

    /// Adds an element with a number that is not in use.
    @inlinable public mutating func insert(_ element: consuming Element, at number: UInt64) {
        let gap = number &- end
        if gap <= Self.widestGap {
            for _ in 0..<gap {
                places.append(nil)
                end &+= 1
            }
            _ = append(element)
        } else if let place = place(of: number) {
            places[place] = element
            held += 1
        } else if gap < .max / 2 {
            setAside()
            end = number
            _ = append(element)
        } else {
            aside[number] = element
            held += 1
        }
    }

    /// The element with this number, if there is one.
    @inlinable public subscript(number: UInt64) -> Element? {
        if let place = place(of: number) { return places[place] }
        return aside.isEmpty ? nil : aside[number]
    }

    /// Modifies the element with this number in place, if there is one.
    @inlinable public mutating func update(_ number: UInt64, _ change: (inout Element) -> Void) {
        if let place = place(of: number) {
            if places[place] != nil { change(&places[place]!) }
        } else if aside[number] != nil {
            change(&aside[number]!)
        }
    }

    /// Removes and returns the element with this number.
    @inlinable public mutating func remove(_ number: UInt64) -> Element? {
        guard let place = place(of: number) else {
            guard !aside.isEmpty, let element = aside.removeValue(forKey: number) else {
                return nil
            }
            held -= 1
            return element
        }
        guard let element = places[place].take() else { return nil }
        held -= 1
        while head < places.count, places[head] == nil { head += 1 }
        if head == places.count {
            places.removeAll(keepingCapacity: true)
            head = 0
        } else if head > 1_024, head > places.count / 2 {
            forgetTaken()
        }
        return element
    }

    @usableFromInline mutating func forgetTaken() {
        Bound.ringShortened.reached()
        places.removeFirst(head)
        head = 0
    }

    /// The numbers of all elements, oldest first.
    @inlinable public var numbers: [UInt64] {
        // Sort by age, because the numbers may have wrapped around.
        aside.keys.sorted { end &- $0 > end &- $1 }
            + (head..<places.count).compactMap { place in
                places[place] == nil ? nil : end &- UInt64(places.count - place)
            }
    }
}
