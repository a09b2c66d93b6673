import MartletManualSupport
import Testing

/// This is a target of its own, so that `Scripts/test.sh` can run real members without compiling
/// the system tests and the agent.
@Suite("The README's examples")
struct ReadmeTests {
    @Test("failover, hot configuration and service discovery work on three members")
    func examples() throws { try check(.readme) }
}
