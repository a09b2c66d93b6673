import FoundationEssentials
import KVClient
import MartletTextDecoding

/// etcdctl's format `-w fields`: a response's header and fields, one per line.
struct Fields {
    private var bytes: [UInt8] = []

    static func of(_ header: Etcd.ResponseHeader?, _ build: (inout Fields) -> Void = { _ in })
        -> [UInt8]
    {
        var fields = Fields()
        if let header {
            fields.add([
                "ClusterID": header.clusterID, "MemberID": header.memberID,
                "Revision": header.revision, "RaftTerm": header.raftTerm,
            ])
        }
        build(&fields)
        return fields.bytes
    }

    mutating func add(
        _ values: KeyValuePairs<String, any CustomStringConvertible>, prefix: String = ""
    ) {
        for (name, value) in values {
            bytes += "\"\(prefix)\(name)\" : \(value.description)\n".utf8
        }
    }

    mutating func add(_ pair: Etcd.KeyValue, prefix: String = "") {
        add(
            [
                "Key": Self.quoted(pair.key), "CreateRevision": pair.createRevision,
                "ModRevision": pair.modRevision, "Version": pair.version,
                "Value": Self.quoted(pair.value), "Lease": pair.lease,
            ], prefix: prefix)
    }

    /// Follows each item of a list of members or endpoints.
    mutating func endItem() { bytes.append(UInt8(ascii: "\n")) }

    /// As Go's `%q` writes it.
    static func quoted(_ data: some Collection<UInt8>) -> String {
        String(decoding: GoQuoting.quoted(Array(data)), as: UTF8.self)
    }
}
