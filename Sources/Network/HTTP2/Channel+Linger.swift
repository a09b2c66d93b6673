import NIOCore

extension Channel {
    /// Closes the connection after all output is sent and the client has had time to read it.
    /// Closing immediately with unread input, as after a rejected request, would discard output in
    /// flight.
    ///
    /// - Parameter limit: How long a client that does not read keeps the connection.
    package func closeAfterWriting(within limit: TimeAmount = .seconds(60)) {
        let timer: Scheduled<Void> = eventLoop.scheduleTask(in: limit) { self.close(promise: nil) }
        closeFuture.whenComplete { _ in timer.cancel() }
        close(mode: .output).whenComplete { result in
            guard case .success = result else { return self.close(promise: nil) }
            self.eventLoop.scheduleTask(in: GRPCServerConnection.lingerTime) {
                self.close(promise: nil)
            }
        }
    }
}
