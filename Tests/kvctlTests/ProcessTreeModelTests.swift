import CMartletGuard
import Glibc
import MartletTestSupport
import Testing

/// The guard's rules, applied to random trees of processes that fork, exit and ignore signals.
@Suite("A model of the process tree") struct ProcessTreeModelTests {
    private struct Process {
        /// Nil for a child of the guard.
        var parent: Int?
        let ignoresTerm: Bool
        var terms: Int = 0
    }

    @Test("each orphan gets TERM once, and KILL comes exactly when the grace period ends")
    func model() throws {
        for seed: UInt64 in 0..<500 { try run(seed) }
    }

    private func run(_ seed: UInt64) throws {
        var random: Seeded = Seeded(seed: seed)
        var tree: martlet_tree = martlet_tree()
        let grace: Int64 = 1 + Int64(random.below(20))
        tree.grace_milliseconds = grace
        var alive: [Int: Process] = [0: Process(ignoresTerm: random.chance(50))]
        var deadline: Int64?
        var signals: Set<Int32> = []
        for now: Int64 in 1..<100 {
            func end(_ pid: Int, by signal: Int32) {
                alive[pid] = nil
                for (child, process) in alive where process.parent == pid {
                    alive[child]?.parent = nil
                }
                guard pid == 0 else { return }
                _ = martlet_tree_step(&tree, .exited, Int64(signal), now)
                _ = martlet_tree_step(&tree, .release, 0, now)
                if signal != 0 { signals.insert(signal) }
            }
            guard let pid = alive.keys.sorted().randomElement(using: &random) else { return }
            switch random.below(30) {
            case 0:
                let sent: Int32 = martlet_tree_step(&tree, .stop, .max, now)
                try #require(
                    sent == (alive[0] != nil && deadline == nil ? SIGTERM : 0), "seed \(seed)")
                deadline = deadline ?? now + grace
            case 1, 2:
                let number: Int32 = [SIGTERM, SIGINT, SIGHUP, SIGUSR1][random.below(4)]
                _ = martlet_tree_step(&tree, .signalled, Int64(number), now)
                if number != SIGUSR1 { signals.insert(number) }
            case 3...8: end(pid, by: random.chance(30) ? SIGSEGV : 0)
            default: alive[Int(now)] = Process(parent: pid, ignoresTerm: random.chance(50))
            }
            if alive[0] == nil, !signals.isEmpty { deadline = deadline ?? now + grace }
            let isAbandoned: Bool = martlet_tree_is_abandoned(&tree)
            try #require(isAbandoned == (alive[0] == nil && deadline == nil), "seed \(seed)")
            if isAbandoned { return }
            for (pid, process) in alive.sorted(by: { $0.key < $1.key }) where process.parent == nil
            {
                let sent: Int32 = martlet_tree_signal(&tree, pid == 0, process.terms > 0, now)
                let isEnding: Bool = deadline != nil || signals.contains(SIGTERM)
                try #require((sent == SIGKILL) == (now >= deadline ?? .max), "seed \(seed)")
                if sent == SIGTERM { alive[pid]?.terms += 1 }
                try #require(
                    sent == SIGKILL || alive[pid]?.terms == (isEnding && pid != 0 ? 1 : 0),
                    "seed \(seed)")
                if sent == SIGKILL || sent == SIGTERM && !process.ignoresTerm { end(pid, by: sent) }
            }
        }
    }
}
