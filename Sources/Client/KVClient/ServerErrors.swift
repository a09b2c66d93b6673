import EtcdWire
import MartletHTTP2

/// An error that may come from a server. etcd's protocol identifies an error only by its text, so
/// this is the one place that compares texts, with the table in `EtcdError`.
package protocol ServerError {
    var serverMessage: String { get }
}

extension ServerError {
    /// The status code is not compared, because it differs among etcd's services and releases.
    package func matches(_ known: EtcdError) -> Bool { serverMessage == known.message }

    /// Whether the server's gRPC layer has rejected the request, so that the store never saw it.
    package var isFromTransport: Bool { serverMessage.hasPrefix("grpc: ") }

    /// Whether the request exceeds the store's limit, or is too large to be read at all.
    var isTooLarge: Bool {
        matches(.requestTooLarge)
            || serverMessage.hasPrefix("grpc: received message larger than max")
    }
}

extension KVClientError: ServerError {
    package var serverMessage: String { cause }
}

extension GRPCStatus: ServerError {
    package var serverMessage: String { message }
}
