import KVDiscovery
import MartletProbing
import NIOCore
import NIOPosix

/// Sends a datagram. As in Consul, only an error such as a closed port is critical, because many
/// UDP services never respond.
enum UDPProbe {
    static func run(
        host: String, port: Int, timeout: Duration, on eventLoops: any EventLoopGroup
    ) async -> CheckResult {
        // Silence must be reported before the caller's own timeout makes it a failure.
        let deadline = ContinuousClock.now + timeout / 2
        do {
            let connection = try await DatagramBootstrap(group: eventLoops)
                .connect(host: host, port: port) { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try ProbeConnection(channel) { (datagram: AddressedEnvelope<ByteBuffer>) in
                            datagram.data
                        }
                    }
                }
            defer { connection.channel.close(promise: nil) }
            try await connection.channel.writeAndFlush(ByteBuffer(string: "\n"))
            let response = await withTimeout(deadline - .now) { () -> CheckResult in
                do {
                    for try await _ in connection.reads { break }
                    return CheckResult(.passing, "\(host) responds on port \(port)")
                } catch {
                    return CheckResult(.critical, ProbeFailure.text(error, timeout))
                }
            }
            return response ?? CheckResult(.passing, "no response and no error")
        } catch {
            return CheckResult(.critical, ProbeFailure.text(error, timeout))
        }
    }
}
