import EtcdWire
import NIOHPACK

extension RequestVerdict {
    /// Validates a call that arrived over another protocol, as if it were gRPC with this metadata.
    package static func forwarded(
        _ method: RPCMethod, metadata: [(name: String, value: String)]
    ) -> RequestVerdict {
        var fields = HPACKHeaders([
            (":method", "POST"), (":scheme", "http"), (":path", method.path),
            ("content-type", "application/grpc"),
        ])
        for (name, value) in metadata { fields.add(name: name, value: value) }
        return parse(fields, opening: true)
    }
}
