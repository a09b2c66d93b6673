import MartletBounds
import MartletRaftCore

/// The time at which a pending request fails, and whether the client or the member set it.
struct RequestDeadline {
    var time: Microseconds
    /// True if the client set the deadline, and false if it is this member's own limit.
    var isSetByClient: Bool
}

/// Pending requests, numbered in ascending order, each with its own deadline.
///
/// Insertion, lookup and removal take amortized O(1) time, and an expiry takes O(log n).
struct DeadlineTable<Call>: ~Copyable {
    private struct Slot {
        var call: Call
        var deadline: RequestDeadline
    }
    /// Consecutive requests with the same deadline, as the requests of one turn usually are.
    struct Group: Comparable {
        var first: UInt64
        var count: UInt64

        var end: UInt64 { first &+ count }

        /// Returns the first number in the group that satisfies a condition.
        func first(where holds: (UInt64) -> Bool) -> UInt64? {
            (0..<count).lazy.map { first &+ $0 }.first(where: holds)
        }

        static func < (a: Group, b: Group) -> Bool { a.first < b.first }
    }
    private var slots: NumberedRing<Slot>
    /// The groups, by deadline. Completed groups are swept out once they are the majority.
    private(set) var deadlines = MinHeap<Group>()
    /// The group that the next request may join. It is not in `deadlines` yet.
    private var newest: (deadline: Microseconds, group: Group)?

    /// The number of extra groups tolerated before sweeping starts.
    private static var sweepSlack: Int { 64 }
    /// The number of groups that a sweep examines for each new group.
    private static var sweptGroups: Int { 8 }

    init(firstNumber: UInt64) { slots = NumberedRing(firstNumber: firstNumber) }

    var nextNumber: UInt64 { slots.nextNumber }
    var count: Int { slots.count }
    /// The numbers of the pending requests, in ascending order.
    var numbers: [UInt64] { slots.numbers }

    /// Adds a request and returns its number.
    mutating func add(_ call: consuming Call, deadline: RequestDeadline) -> UInt64 {
        let number = slots.append(Slot(call: call, deadline: deadline))
        if newest?.deadline == deadline.time {
            newest!.group.count += 1
        } else {
            closeNewest()
            newest = (deadline.time, Group(first: number, count: 1))
        }
        return number
    }

    private mutating func closeNewest() {
        guard let (deadline, group) = newest else { return }
        newest = nil
        deadlines.push(deadline, group)
        guard deadlines.count > 2 * count + Self.sweepSlack else { return }
        Bound.deadlinesSwept.reached()
        deadlines.sweep(Self.sweptGroups) { $0.value.first { slots[$0] != nil } == nil }
    }

    subscript(number: UInt64) -> Call? { slots[number]?.call }

    /// Modifies a pending request in place.
    mutating func update(_ number: UInt64, _ change: (inout Call) -> Void) {
        slots.update(number) { change(&$0.call) }
    }

    mutating func remove(_ number: UInt64) -> Call? { slots.remove(number)?.call }

    /// Removes a request and returns it with its deadline.
    mutating func take(_ number: UInt64) -> (call: Call, deadline: RequestDeadline)? {
        slots.remove(number).map { ($0.call, $0.deadline) }
    }

    /// The earliest deadline. It may belong to a request that has since completed.
    var nextDeadline: Microseconds? {
        guard let newest else { return deadlines.first?.key }
        return min(newest.deadline, deadlines.first?.key ?? .max)
    }

    /// Removes and returns a request whose deadline has passed.
    mutating func removeExpired(now: Microseconds) -> (call: Call, deadline: RequestDeadline)? {
        if let newest, newest.deadline <= now { closeNewest() }
        while let first = deadlines.first, first.key <= now {
            deadlines.popFirst()
            guard let number = first.value.first(where: { slots[$0] != nil }),
                let slot = slots.remove(number)
            else { continue }
            let rest = Group(first: number &+ 1, count: first.value.end &- number &- 1)
            if rest.count > 0 { deadlines.push(first.key, rest) }
            return (slot.call, slot.deadline)
        }
        return nil
    }
}
