import MartletByteCoding
import SwiftASN1

extension ASN1Node {
    /// Returns the child nodes of a constructed node.
    func fields(atLeast count: Int = 0) throws(MalformedBytes) -> [ASN1Node] {
        guard case .constructed(let nodes) = content else {
            throw MalformedBytes("a field has the wrong type")
        }
        let fields = Array(nodes)
        guard fields.count >= count else { throw MalformedBytes("a field is missing") }
        return fields
    }

    /// The content of a primitive node; empty for a constructed one.
    var primitiveBytes: ArraySlice<UInt8> {
        if case .primitive(let bytes) = content { bytes } else { [] }
    }

    /// Returns the node's serial number without leading zeros.
    func serialNumber() throws(MalformedBytes) -> [UInt8] {
        guard identifier == .integer else { throw MalformedBytes("a serial number is missing") }
        return Array(primitiveBytes.drop { $0 == 0 })
    }

    func hasContextTag(_ number: UInt) -> Bool {
        identifier == ASN1Identifier(tagWithNumber: number, tagClass: .contextSpecific)
    }
}

extension MalformedBytes {
    /// Converts a decoding error, and drops the library's description, which may quote its input.
    init(decoding error: any Error) {
        self = error as? MalformedBytes ?? MalformedBytes("it is not valid DER")
    }
}
