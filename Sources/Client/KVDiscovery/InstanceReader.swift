import MartletJSONCoding
import MartletSettings
import MartletTextDecoding

/// Parses an instance's value in any of the common formats:
///
/// - a JSON object written by Martlet, gRPC's resolver for etcd (`Addr`) or SkyDNS (`host`,
///   `port`),
/// - `host:port`,
/// - anything else, if the last component of the key is `host:port`,
/// - a JSON object with a list of URLs in `endpoints`, as Kratos writes it.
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
        var endpoints: [[UInt8]] = []
        if start == UInt8(ascii: "{") {
            var record = InstanceRecord()
            do throws(JSONReader.ParseError) {
                try record.read(value, maxDepth: maxDepth)
            } catch {
                throw Fault(reason: "\(error)")
            }
            record.fill(&instance)
            endpoints = record.endpoints
        } else if let address = address(String(untrusted: value)) {
            (instance.host, instance.port) = address
        }
        if instance.host.isEmpty {
            let inKey: (String, Int)? = address(String(place.id.split(separator: "/").last ?? ""))
            guard let address = inKey ?? endpoints.lazy.compactMap(address(ofURL:)).first else {
                throw Fault(
                    reason: start == UInt8(ascii: "{")
                        ? "the object has no host, Addr or endpoints"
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

    /// Parses a URL of any scheme, such as `grpc://host:port?isSecure=false`.
    private static func address(ofURL url: [UInt8]) -> (String, Int)? {
        let rest: ArraySlice<UInt8> = url.drop { $0 != UInt8(ascii: ":") }
        guard rest.starts(with: "://".utf8) else { return nil }
        return address(String(untrusted: rest.dropFirst(3).prefix { !"/?#".utf8.contains($0) }))
    }

    /// Parses `host:port`. The port is required, because otherwise any word would be an address.
    static func address(_ text: String) -> (String, Int)? {
        guard let address = try? ServerAddress(text), let port = address.port, port > 0 else {
            return nil
        }
        return (address.host, port)
    }
}
