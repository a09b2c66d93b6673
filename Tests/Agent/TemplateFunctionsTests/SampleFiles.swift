import Foundation

@testable import MartletTemplateFunctions

/// The data with which consul-template and confd rendered the samples.
enum SampleFiles {
    static let directory = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .appending(path: "Samples")

    static func read<Contents: Decodable>(_ file: String) throws -> Contents {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .custom { path in Name(path[path.count - 1].stringValue) }
        return try decoder.decode(
            Contents.self, from: try Data(contentsOf: directory.appending(path: file)))
    }

    /// Converts a JSON property name to Swift's style: `CheckID` is `checkID`, and `left_delimiter`
    /// is `leftDelimiter`.
    private struct Name: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(_ written: String) {
            let words = written.split(separator: "_").map(String.init)
            let first = words.first ?? ""
            let isAcronym = first == first.uppercased()
            stringValue =
                (isAcronym ? first.lowercased() : first.prefix(1).lowercased() + first.dropFirst())
                + words.dropFirst().map(\.capitalized).joined()
        }

        init?(stringValue: String) { self.init(stringValue) }
        init?(intValue: Int) { nil }
    }

    static func data(_ dialect: ConfigurationTemplate.Dialect) throws -> SampleData {
        switch dialect {
        case .consulTemplate: try (read("consul-template.data.json") as Catalog).data
        case .confd: try (read("confd.data.json") as Keys).data
        }
    }

    private struct Keys: Decodable {
        var keys: [String: String]
        var environment: [String: String]
        var files: [String: String]

        var data: SampleData {
            var data = SampleData()
            data.pairs = keys.map {
                StoredPair(key: Array($0.utf8.dropFirst()), value: Array($1.utf8))
            }
            .sorted { $0.key.lexicographicallyPrecedes($1.key) }
            data.variables = environment
            data.files = files.mapValues { Array($0.utf8) }
            return data
        }
    }

    /// The responses of Consul's API.
    private struct Catalog: Decodable {
        struct Pair: Decodable {
            var key: String
            var value: String
            var createIndex: UInt64
            var modifyIndex: UInt64
            var flags: UInt64
        }
        struct Node: Decodable {
            var id: String
            var node: String
            var address: String
            var taggedAddresses: [String: String]
            var meta: [String: String]

            var value: ServiceNode {
                ServiceNode(
                    name: node, id: id, address: address, taggedAddresses: taggedAddresses,
                    metadata: meta)
            }
        }
        struct Service: Decodable {
            struct Address: Decodable {
                var address: String
                var port: Int
            }
            struct Weights: Decodable {
                var passing: Int
                var warning: Int
            }
            var id: String
            var service: String
            var tags: [String]
            var address: String
            var taggedAddresses: [String: Address]
            var meta: [String: String]
            var port: Int
            var weights: Weights
        }
        struct Check: Decodable {
            var checkID: String
            var name: String
            var status: String
        }
        struct Entry: Decodable {
            var node: Node
            var service: Service
            var checks: [Check]
        }
        var kv: [Pair]
        var health: [String: [Entry]]
        var nodes: [Node]
        var environment: [String: String]
        var files: [String: String]

        var data: SampleData {
            var data = SampleData()
            data.pairs = kv.map {
                StoredPair(
                    key: Array($0.key.utf8), value: Array($0.value.utf8),
                    creationRevision: $0.createIndex, modificationRevision: $0.modifyIndex,
                    flags: $0.flags)
            }
            data.allNodes = nodes.map(\.value)
            data.instances = health.values.joined().map(Self.instance)
            data.variables = environment
            data.files = files.mapValues { Array($0.utf8) }
            return data
        }

        private static func instance(_ entry: Entry) -> ServiceInstance {
            let service = entry.service
            let checks = entry.checks.map {
                ServiceInstance.Check(
                    id: $0.checkID, name: $0.name,
                    status: ServiceInstance.Status(rawValue: $0.status) ?? .critical)
            }
            let isInMaintenance = checks.contains { $0.id.contains("_maintenance") }
            let worst = ServiceInstance.Status.allCases.last { state in
                checks.contains { $0.status == state }
            }
            return ServiceInstance(
                service: service.service, id: service.id, node: entry.node.value,
                address: service.address, port: service.port, tags: service.tags,
                status: isInMaintenance ? .maintenance : worst ?? .passing, metadata: service.meta,
                taggedAddresses: service.taggedAddresses.mapValues {
                    ServiceInstance.Address(host: $0.address, port: $0.port)
                }, checks: checks,
                weights: (service.weights.passing, service.weights.warning))
        }
    }
}
