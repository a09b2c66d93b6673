import FoundationEssentials
import KVClient

/// etcdctl's format `-w fields`: a response's header and fields, one per line.
struct Fields {
    private static let escapes: [Unicode.Scalar: String] = [
        "\u{7}": "a", "\u{8}": "b", "\t": "t", "\n": "n", "\u{b}": "v", "\u{c}": "f", "\r": "r",
        "\"": "\"", "\\": "\\",
    ]
    private static let unprintable: Set<Unicode.GeneralCategory> = [
        .control, .format, .surrogate, .privateUse, .unassigned, .spaceSeparator, .lineSeparator,
        .paragraphSeparator,
    ]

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
        var text: String = "\""
        var rest: ArraySlice<UInt8> = ArraySlice(data)
        func escape(_ letter: String, _ value: UInt32, digits: Int) {
            text += "\\" + letter + String(UInt64(value) | 1 << 32, radix: 16).suffix(digits)
        }
        while let first = rest.first {
            let length: Int = max((~first).leadingZeroBitCount, 1)
            guard
                let scalar = String(validating: rest.prefix(length), as: UTF8.self)?.unicodeScalars
                    .first
            else {
                escape("x", UInt32(rest.removeFirst()), digits: 2)
                continue
            }
            rest.removeFirst(length)
            if let letter = escapes[scalar] {
                text += "\\" + letter
            } else if scalar == " " || !unprintable.contains(scalar.properties.generalCategory) {
                text.unicodeScalars.append(scalar)
            } else {
                let (letter, digits) =
                    switch length {
                    case 1: ("x", 2)
                    case ..<4: ("u", 4)
                    default: ("U", 8)
                    }
                escape(letter, scalar.value, digits: digits)
            }
        }
        return text + "\""
    }
}
