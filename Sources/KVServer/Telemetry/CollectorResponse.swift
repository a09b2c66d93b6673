import EtcdWire
import MartletJSONCoding

/// Decodes a collector's response, OTLP's `ExportTraceServiceResponse`.
enum CollectorResponse {
    /// Returns the number of spans that the collector rejected, or 0 if the response is malformed.
    static func rejectedSpans(_ response: [UInt8], _ encoding: TraceSettings.Encoding) -> UInt64 {
        switch encoding {
        case .protobuf: (try? rejectedSpans(protobuf: response[...])) ?? 0
        case .json: (try? rejectedSpans(json: response)) ?? 0
        }
    }

    private static func rejectedSpans(protobuf: ArraySlice<UInt8>) throws(WireError) -> UInt64 {
        var count: UInt64 = 0
        var reader = WireReader(protobuf)
        while let tag = try reader.nextTag() {
            guard tag.fieldNumber == 1 else {
                try reader.skip(tag)
                continue
            }
            var part = WireReader(try reader.readBytes(tag))
            while let tag = try part.nextTag() {
                if tag.fieldNumber == 1 {
                    count = try part.readUInt64(tag)
                } else {
                    try part.skip(tag)
                }
            }
        }
        return count
    }

    private static func rejectedSpans(json: [UInt8]) throws(JSONReader.ParseError) -> UInt64 {
        var count: UInt64 = 0
        var reader = JSONReader(json, maxDepth: 2)
        try reader.readObject { reader, name throws(JSONReader.ParseError) in
            guard name == Array("partialSuccess".utf8) else { throw reader.fault("unknown") }
            try reader.readObject { reader, name throws(JSONReader.ParseError) in
                let digits: [UInt8]
                if try reader.kind() == .number {
                    digits = Array(try reader.readNumber())
                } else {
                    digits = try reader.readString()
                }
                if name == Array("rejectedSpans".utf8) {
                    count = UInt64(String(decoding: digits, as: UTF8.self)) ?? 0
                }
            }
        }
        return count
    }
}
