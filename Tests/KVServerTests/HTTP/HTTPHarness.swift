import Logging
import MartletHTTP1Server
import NIOCore

@testable import KVServer

extension HTTPConnections {
    /// Creates the connections of a member with a budget of 1 MiB.
    convenience init(loop: any EventLoop) {
        let budget: MemoryBudget = MemoryBudget(
            limitBytes: 1 << 20, loop: loop, logger: Logger(label: "test")
        ) { _ in }
        self.init(loop: loop, budget: budget)
    }

    /// Serves HTTP/1.1 on an embedded channel.
    func serve(_ router: HTTPRouter, on channel: any Channel) throws {
        let account: ClientAccount = try BudgetedSocket.account(for: channel, in: budget)
        try channel.pipeline.syncOperations.addHTTP1Server(
            HTTPConnection(
                router: router, account: account, logger: Logger(label: "test"), connections: self))
    }
}
