import EtcdWire
import MartletRaftCore
import MartletTestSupport
import Testing

@testable import MartletReplica

@Suite("Pending requests and deadlines")
struct PendingRequestTests {
    @Test("requests are added, removed and expired as in a simple model", arguments: 0..<20)
    func model(seed: UInt64) {
        var random = Seeded(seed: seed)
        // The numbers wrap around during the test.
        let first = UInt64.max - 500
        var calls = DeadlineTable<Int>(firstNumber: first)
        var model: [(number: UInt64, call: Int, deadline: Microseconds)] = []
        var added: UInt64 = 0
        var now: Microseconds = 0
        for step in 0..<3_000 {
            now += .random(in: 0...3, using: &random)
            switch Int.random(in: 0..<10, using: &random) {
            case 0..<5:
                // The requests of one turn share a deadline.
                let deadline =
                    Bool.random(using: &random)
                    ? now / 32 * 32 + 100 : now + .random(in: 0...200, using: &random)
                let number = calls.add(
                    step, deadline: RequestDeadline(time: deadline, isSetByClient: false))
                #expect(number == first &+ added)
                added += 1
                model.append((number, step, deadline))
            case 5..<9:
                guard let victim = model.indices.randomElement(using: &random) else { continue }
                let number = model.remove(at: victim).number
                let removed = calls.remove(number)
                #expect(removed != nil)
                let again = calls.remove(number)
                #expect(again == nil)
            default:
                var expired: Set<Int> = []
                while let call = calls.removeExpired(now: now)?.call { expired.insert(call) }
                #expect(expired == Set(model.filter { $0.deadline <= now }.map(\.call)))
                model.removeAll { $0.deadline <= now }
            }
            #expect(calls.count == model.count)
            #expect(calls.numbers == model.map(\.number))
            if let earliest = model.map(\.deadline).min() {
                #expect(calls.nextDeadline! <= earliest)
            }
        }
    }

    @Test("requests that complete long before their deadline leave no heap entries")
    func answered() {
        var calls = DeadlineTable<Int>(firstNumber: 1)
        for call in 0..<100_000 {
            let number = calls.add(
                call,
                deadline: RequestDeadline(time: 1 << 40 + Microseconds(call), isSetByClient: true))
            _ = calls.remove(number)
        }
        #expect(calls.deadlines.count < 200)
    }

    @Test("sweeping a heap in steps keeps the wanted items in order")
    func heapSweep() {
        var heap = MinHeap<Int>()
        for value in 0..<1_000 { heap.push(UInt64(value * 7_919 % 1_000), value) }
        heap.sweep(16) { $0.key % 3 != 0 }
        #expect((984..<1_000).contains(heap.count))
        for _ in 0..<200 { heap.sweep(16) { $0.key % 3 != 0 } }
        var keys: [UInt64] = []
        while let item = heap.popFirst() { keys.append(item.key) }
        #expect(keys == Array(stride(from: 0, to: 1_000, by: 3)))
    }

    @Test("renewals and removed leases leave no entries in the lease clock's heap")
    func leaseClock() {
        var clock = LeaseClock()
        clock.start(now: 0, checkpointEvery: 1 << 50)
        clock.set(1, grantedSeconds: 60, deadline: 60_000_000, hasCheckpoint: false)
        for time in 1...10_000 as ClosedRange<UInt64> {
            let renewal = clock.renew(1, from: time, now: time)
            #expect(renewal == .renewed(seconds: 60))
        }
        for lease in 2...10_000 as ClosedRange<Int64> {
            clock.set(lease, grantedSeconds: 90, deadline: 90_000_000, hasCheckpoint: false)
            clock.remove(lease)
        }
        #expect(clock.queue.count < 200)
        // Only the last renewal determines the deadline.
        let early = clock.takeDue(now: 60_009_999, limit: 10)
        #expect(early == [])
        let due = clock.takeDue(now: 60_010_000, limit: 10)
        #expect(due == [1])
        let late = clock.renew(1, from: 60_010_000, now: 60_010_000)
        #expect(late == .isExpiring)
    }

    @Test("leases that are due together expire one entry at a time")
    func oneExpiryAtATime() {
        var clock = LeaseClock()
        clock.start(now: 0, checkpointEvery: 1 << 50)
        for lease in 1...5 as ClosedRange<Int64> {
            clock.set(lease, grantedSeconds: 1, deadline: 100, hasCheckpoint: false)
        }
        let first = clock.takeDue(now: 100, limit: 2)
        let whileUnderWay = clock.takeDue(now: 100, limit: 2)
        #expect(first.count == 2 && whileUnderWay == [])
        #expect(clock.nextDeadline > 100, "no lease is due while an expiry is in flight")
        clock.remove(first[0])
        clock.requeue(first[1])
        #expect(clock.nextDeadline == 100)
        let second = clock.takeDue(now: 100, limit: 10)
        #expect(Set(first + second) == [1, 2, 3, 4, 5] && second.count == 4)
    }

    private func deadline(_ time: Microseconds) -> RequestDeadline {
        RequestDeadline(time: time, isSetByClient: false)
    }

    private func takeReady(_ reads: inout PendingReads, applied: LogIndex) -> [RequestID?] {
        var requests: [RequestID?] = []
        while let read = reads.popReady(applied: applied) { requests.append(read.request) }
        return requests
    }

    @Test("a rejected read index request backs off, and is retried at once with a new leader")
    func refusals() {
        var reads = PendingReads(firstContext: 100)
        reads.add(1, .barrier, deadline: deadline(60_000_000))
        var now: Microseconds = 0
        var pauses: [Microseconds] = []
        for _ in 0..<8 {
            let context = reads.issue(now: now)!.context
            reads.fail(context: context, now: now)
            let next = reads.nextDeadline!
            pauses.append(next - now)
            // No retry happens before the backoff ends.
            reads.retryIfDue(now: next - 1)
            let early = reads.issue(now: next - 1)
            #expect(early == nil)
            now = next
            reads.retryIfDue(now: now)
        }
        #expect(
            pauses == [20_000, 40_000, 80_000, 160_000, 320_000, 500_000, 500_000, 500_000])
        let context = reads.issue(now: now)!.context
        reads.fail(context: context, now: now)
        reads.restart()
        let asked = reads.issue(now: now)!.context
        reads.confirm(context: asked, index: 5, now: 0)
        let early = takeReady(&reads, applied: 4)
        #expect(early == [])
        let served = takeReady(&reads, applied: 5)
        #expect(served == [1])
        #expect(reads.count == 0)
    }

    @Test("the response to a read index request or to any retry serves the read", arguments: 0..<3)
    func retries(answered: Int) {
        var reads = PendingReads(firstContext: 100)
        reads.add(1, .barrier, deadline: deadline(60_000_000))
        let contexts = (0..<3).map { (retry: UInt64) in
            reads.retryIfDue(now: retry * PendingReads.retryMicroseconds)
            return reads.issue(now: retry * PendingReads.retryMicroseconds)!.context
        }
        reads.add(2, .barrier, deadline: deadline(60_000_000))
        _ = reads.issue(now: 1_100_000)
        reads.confirm(context: contexts[answered], index: 1, now: 1_200_000)
        let served = takeReady(&reads, applied: 1)
        #expect(served == [1])
    }

    @Test("the rejection of one read index request does not affect the others")
    func otherQuestions() {
        var reads = PendingReads(firstContext: 100)
        reads.add(1, .barrier, deadline: deadline(60_000_000))
        let first = reads.issue(now: 0)!.context
        reads.add(2, .barrier, deadline: deadline(60_000_000))
        let second = reads.issue(now: 0)!.context
        reads.fail(context: first, now: 0)
        reads.retryIfDue(now: 20_000)
        let third = reads.issue(now: 20_000)!.context
        reads.confirm(context: second, index: 1, now: 0)
        reads.confirm(context: third, index: 1, now: 0)
        let served = takeReady(&reads, applied: 1)
        #expect(served == [2, 1])
    }

    @Test("reads that are cancelled while there is no leader do not accumulate")
    func cancelled() {
        var reads = PendingReads(firstContext: 100)
        reads.add(1, .barrier, deadline: deadline(1 << 40))
        for request in 2...200_000 as ClosedRange<RequestID> {
            reads.add(request, .barrier, deadline: deadline(1 << 40))
            reads.cancel(request)
        }
        #expect(reads.count == 1)
        #expect(reads.fresh.count < 200)
        let context = reads.issue(now: 0)!.context
        reads.confirm(context: context, index: 0, now: 0)
        let served = takeReady(&reads, applied: 0)
        #expect(served == [1])
    }
}
