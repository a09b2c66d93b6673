import Testing

@testable import MartletAgentCore

@Suite("The division of the agent's open files") struct DescriptorSharesTests {
    @Test(
        "clients get the descriptors that are not reserved for the agent and its checks",
        arguments: [
            (1_024, 0, 748), (1_024, 100, 648), (128, 0, 60), (64, 0, 0), (1_024, 5_000, 0),
        ])
    func clients(limit: Int, forChecks: Int, expected: Int) {
        var shares: DescriptorShares = DescriptorShares(limit: limit, openAtStart: 20)
        shares.forChecks = forChecks
        #expect(shares.forClients == expected)
    }

    @Test(
        "connections beyond the limit take at most a quarter of the reserve",
        arguments: [64, 128, 1_024, 65_536, 1 << 20])
    func overflow(limit: Int) {
        let shares: DescriptorShares = DescriptorShares(limit: limit, openAtStart: 0)
        #expect((1...(limit - shares.forClients) / 4).contains(shares.overflowSlots))
    }
}
