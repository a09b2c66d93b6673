import Glibc
import Logging
import MartletSocketTransport
import NIOCore

extension SocketListener {
    /// Listens on all addresses of these endpoints. See `ListenAddress`.
    ///
    /// - Parameters:
    ///   - openFiles: The open file limit for these connections; nil for the few essential ones,
    ///     such as those of peers.
    ///   - security: The TLS configuration; nil for plaintext only.
    /// - Throws: The error of `init` for the first address that cannot be bound.
    static func all(
        of endpoints: [Endpoint], backlog: Int32?, openFiles: OpenFiles?,
        security: ListenerSecurity? = nil, loop: SocketLoop, logger: Logger,
        addHandlers: @escaping (SocketChannel) throws -> Void
    ) throws -> [SocketListener] {
        var listeners: [SocketListener] = []
        for endpoint in endpoints {
            let addAll = security?.adding(addHandlers, at: endpoint) ?? addHandlers
            do {
                for address in try ListenAddress.all(host: endpoint.host, port: endpoint.port) {
                    listeners.append(
                        try SocketListener(
                            address: address, backlog: backlog, loop: loop,
                            addHandlers: addAll,
                            rejects: { descriptor in
                                guard let openFiles, descriptor >= openFiles.clientCeiling else {
                                    return false
                                }
                                logger.warning(
                                    "rejecting client connections: \(openFiles.remedy)",
                                    metadata: ["at": "\(endpoint)"])
                                return true
                            }
                        ) { error in
                            let remedy =
                                error.errnoCode == EMFILE
                                ? "raise the open file limit (ulimit -n)"
                                : "the machine is out of resources for more connections"
                            logger.warning(
                                "delaying new connections: \(remedy)",
                                metadata: ["at": "\(endpoint)", "error": "\(error)"])
                        })
                }
            } catch {
                for listener in listeners { listener.close() }
                throw error
            }
        }
        return listeners
    }
}
