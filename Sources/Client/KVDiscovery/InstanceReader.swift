import MartletJSONCoding
import MartletSettings
import MartletTextDecoding

/// Parses an instance's value in any of the common formats:
///
/// - a JSON object written by Martlet, gRPC's resolver for etcd (`Addr`) or SkyDNS (`host`,
///   `port`),
/// - `host:port`,
/// - anything else, if the last component of the key is `host:port`.
package enum InstanceReader {
    /// A value that does not describe an instance.
    package struct Fault: Error, Hashable {
        package let reason: String
    }

    static let maxDepth = 16

    /// Parses the value of the key that `place` describes.
    package static func read(
        _ place: InstanceKeys.Place, value: [UInt8]
    ) throws(Fault) -> ServiceInstance {
        let start = value.first { $0 != 0x20 && $0 != 0x0a && $0 != 0x0d && $0 != 0x09 }
        var instance = ServiceInstance(
            service: place.service, id: place.id, host: "", port: 0)
        if start == UInt8(ascii: "{") {
            var record = InstanceRecord()
            do throws(JSONReader.ParseError) {
                try record.read(value, maxDepth: maxDepth)
            } catch {
                throw Fault(reason: "\(error)")
            }
            record.fill(&instance)
        } else if let address = address(String(untrusted: value)) {
            (instance.host, instance.port) = address
        }
        if instance.host.isEmpty {
            guard let address = address(String(place.id.split(separator: "/").last ?? "")) else {
                throw Fault(
                    reason: start == UInt8(ascii: "{")
                        ? "the object has no host or Addr"
                        : "it is neither host:port nor a JSON object")
            }
            (instance.host, instance.port) = address
        }
        // An instance under the `.critical` prefix is out of service, whatever status its value
        // has.
        if !place.isInService, instance.status.isInService {
            instance.status = .critical
            instance.nodeShare?.ownStatus = .critical
        }
        return instance
    }

    /// Parses `host:port`. The port is required, because otherwise any word would be an address.
    static func address(_ text: String) -> (String, Int)? {
        guard let address = try? ServerAddress(text), let port = address.port, port > 0 else {
            return nil
        }
        return (address.host, port)
    }
}
