import MartletRaftCore

/// A linearizability checker. It searches for an order of a register's operations that respects
/// real time and explains each read.
///
/// The search is that of Wing and Gong ("Testing and Verifying Concurrent Objects", 1993), with
/// Lowe's memoization ("Testing for linearizability", 2017). Linearizability is a local property,
/// so each key is checked separately.
struct OrderSearch {
    enum Verdict: Equatable {
        case linearizable
        case impossible
        /// The search exceeded `maxSteps` without a result.
        case undecided
    }

    /// The maximum number of search steps for one key.
    static let maxSteps = 400_000

    private struct Seen: Hashable {
        var done: [UInt64]
        var value: Int
    }
    /// The invocation or the return of an operation.
    private struct Mark {
        var operation: Int
        var isCall: Bool
    }

    private let operations: [RegisterHistory.Operation]
    /// The number assigned to each value. 0 means no value.
    private var numbers: [[UInt8]: Int] = [:]
    private var marks: [Mark] = []
    // A doubly linked list over `marks`, with a head at 0 and marks counted from 1.
    private var next: [Int] = []
    private var previous: [Int] = []
    private var returnMark: [Int] = []

    init(_ history: [RegisterHistory.Operation]) {
        let read = Set(
            history.compactMap { operation -> [UInt8]? in
                if case .read(let value?) = operation.action { value } else { nil }
            })
        // Drop writes with an unknown outcome whose value was never read: they can always be
        // ordered last.
        operations = history.filter { operation in
            guard operation.returned == .max, case .write(let value?) = operation.action else {
                return true
            }
            return read.contains(value)
        }
        var times: [(time: Microseconds, isCall: Bool, operation: Int)] = []
        for (position, operation) in operations.enumerated() {
            times.append((operation.invoked, true, position))
            times.append((operation.returned, false, position))
        }
        // At equal times, order invocations before returns, so that the operations overlap.
        times.sort { a, b in
            if a.time != b.time { return a.time < b.time }
            if a.isCall != b.isCall { return a.isCall }
            return a.operation < b.operation
        }
        marks = times.map { Mark(operation: $0.operation, isCall: $0.isCall) }
        returnMark = Array(repeating: 0, count: operations.count)
        for (position, mark) in marks.enumerated() where !mark.isCall {
            returnMark[mark.operation] = position + 1
        }
        next = Array(1...marks.count + 1)
        previous = Array(-1...marks.count - 1) + [marks.count]
        for operation in operations {
            switch operation.action {
            case .write(let value?), .read(let value?):
                numbers[value] = numbers[value] ?? numbers.count + 1
            case .write(nil), .read(nil): break
            }
        }
    }

    private func number(_ value: [UInt8]?) -> Int { value.map { numbers[$0]! } ?? 0 }

    /// Returns the register's value after an operation, or nil if a read saw a different value.
    private func step(_ operation: Int, value: Int) -> Int? {
        switch operations[operation].action {
        case .write(let written): number(written)
        case .read(let seen): number(seen) == value ? value : nil
        }
    }

    private mutating func unlink(_ mark: Int) {
        next[previous[mark]] = next[mark]
        if next[mark] <= marks.count { previous[next[mark]] = previous[mark] }
    }

    private mutating func relink(_ mark: Int) {
        next[previous[mark]] = mark
        if next[mark] <= marks.count { previous[next[mark]] = mark }
    }

    mutating func run() -> Verdict {
        guard !operations.isEmpty else { return .linearizable }
        var done = [UInt64](repeating: 0, count: operations.count / 64 + 1)
        var value = 0
        var seen: Set<Seen> = []
        var stack: [(mark: Int, value: Int)] = []
        var mark = next[0]
        var steps = 0
        while next[0] <= marks.count {
            steps += 1
            if steps > Self.maxSteps { return .undecided }
            if mark <= marks.count, marks[mark - 1].isCall {
                let operation = marks[mark - 1].operation
                if let newValue = step(operation, value: value) {
                    var newDone = done
                    newDone[operation / 64] |= 1 << UInt64(operation % 64)
                    if seen.insert(Seen(done: newDone, value: newValue)).inserted {
                        stack.append((mark, value))
                        done = newDone
                        value = newValue
                        unlink(mark)
                        unlink(returnMark[operation])
                        mark = next[0]
                        continue
                    }
                }
                mark = next[mark]
                continue
            }
            // An operation returned before it could be linearized, so backtrack.
            guard let last = stack.popLast() else { return .impossible }
            let operation = marks[last.mark - 1].operation
            relink(returnMark[operation])
            relink(last.mark)
            done[operation / 64] &= ~(1 << UInt64(operation % 64))
            value = last.value
            mark = next[last.mark]
        }
        return .linearizable
    }
}
