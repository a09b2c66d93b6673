import MartletRaftCore

/// Checks transfers by priority. A leader must transfer only to a higher priority, not right after
/// its election, not to a member whose disk has long been full, and not soon after a failed
/// transfer to the same member.
///
/// The time limits allow for clocks that run 20% fast or slow.
struct PreferredTransfers {
    private struct Attempt {
        let target: MemberID
        let time: Microseconds
    }

    private let electionTimeout: Microseconds
    /// False in runs with clock jumps.
    private let checksTimes: Bool
    private var leadingSince: [MemberID: Microseconds] = [:]
    private var fullSince: [MemberID: Microseconds] = [:]
    /// Each process's latest transfer, unless it has seen the target lead since.
    private var attempts: [MemberID: Attempt] = [:]

    init(electionTimeout: Microseconds, checksTimes: Bool) {
        self.electionTimeout = electionTimeout
        self.checksTimes = checksTimes
    }

    mutating func started(_ member: MemberID) {
        attempts[member] = nil
        fullSince[member] = nil
    }

    mutating func observeLeader(_ leader: MemberID?, at member: MemberID, now: Microseconds) {
        if leader == member { leadingSince[member] = now }
        if attempts[member]?.target == leader { attempts[member] = nil }
    }

    mutating func observeDisk(of member: MemberID, isFull: Bool, now: Microseconds) {
        fullSince[member] = isFull ? fullSince[member] ?? now : nil
    }

    func isDiskFull(of member: MemberID) -> Bool { fullSince[member] != nil }

    mutating func observeTransfer(
        from leader: MemberID, to target: MemberID, isUpwards: Bool, now: Microseconds
    ) throws(Violation) {
        func violation(_ fault: String) -> Violation {
            Violation("PreferredTransfers", "n\(leader) transfers to n\(target) \(fault)")
        }
        guard isUpwards else { throw violation("although its priority is not higher") }
        let previous: Attempt? = attempts.updateValue(
            Attempt(target: target, time: now), forKey: leader)
        if Exemption.transferTimesWithClockJumps.applies(if: !checksTimes) { return }
        Check.preferredTransfers.decided()
        if now < leadingSince[leader, default: 0] + 2 * electionTimeout {
            throw violation("right after its election")
        }
        if let full = fullSince[target], now > full + 6 * electionTimeout {
            throw violation("although its disk is full")
        }
        if let previous, previous.target == target, now < previous.time + 4 * electionTimeout {
            throw violation("right after a failed attempt")
        }
    }
}
