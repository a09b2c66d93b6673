import EtcdWire
import MartletJSONCoding
import MartletRelease

/// Encodes a batch of spans as OTLP's `ExportTraceServiceRequest`.
struct TraceRequest {
    private static let scope = (name: "martlet", version: Release.version)
    /// OTLP's span status code for an error.
    private static let errorStatus: UInt64 = 2

    var resource: [NamedText]
    var spans: [TracedRequest.Span]
    /// The offset from the system clock to nanoseconds since 1970.
    var clockOffset: UInt64

    func body(_ encoding: TraceSettings.Encoding) -> [UInt8] {
        switch encoding {
        case .protobuf: protobuf
        case .json: Array(json.text.utf8)
        }
    }

    // MARK: - Protobuf

    private var protobuf: [UInt8] {
        var out: [UInt8] = []
        message(1, &out) { out in
            message(1, &out) { out in
                for attribute in resource {
                    append(1, attribute.name, .text(attribute.text), to: &out)
                }
            }
            message(2, &out) { out in
                message(1, &out) { out in
                    WireWriter.appendString(1, Self.scope.name, to: &out)
                    WireWriter.appendString(2, Self.scope.version, to: &out)
                }
                for span in spans { message(2, &out) { append(span, to: &$0) } }
            }
        }
        return out
    }

    private func message(_ field: UInt32, _ out: inout [UInt8], _ body: (inout [UInt8]) -> Void) {
        let open = WireWriter.beginMessage(field, to: &out)
        body(&out)
        WireWriter.endMessage(open, to: &out)
    }

    private func append(_ span: TracedRequest.Span, to out: inout [UInt8]) {
        WireWriter.appendBytes(1, span.traceID.bytes[...], to: &out)
        WireWriter.appendBytes(2, span.spanID.bigEndianBytes[...], to: &out)
        WireWriter.appendBytes(4, (span.parentID?.bigEndianBytes ?? [])[...], to: &out)
        WireWriter.appendString(5, span.name, to: &out)
        WireWriter.appendUInt64(6, span.kind.rawValue, to: &out)
        WireWriter.appendFixed64(7, span.begin &+ clockOffset, to: &out)
        WireWriter.appendFixed64(8, span.end &+ clockOffset, to: &out)
        for (name, value) in span.attributes { append(9, name, value, to: &out) }
        if let error = span.error {
            message(15, &out) { out in
                WireWriter.appendString(2, error, to: &out)
                WireWriter.appendUInt64(3, Self.errorStatus, to: &out)
            }
        }
    }

    private func append(
        _ field: UInt32, _ name: String, _ value: TracedRequest.AttributeValue,
        to out: inout [UInt8]
    ) {
        message(field, &out) { out in
            WireWriter.appendString(1, name, to: &out)
            message(2, &out) { out in
                switch value {
                case .text(let text):
                    WireWriter.appendPresentBytes(1, Array(text.utf8)[...], to: &out)
                case .number(let number):
                    WireWriter.appendPresentUInt64(3, UInt64(bitPattern: number), to: &out)
                }
            }
        }
    }

    // MARK: - JSON

    /// OTLP's JSON encoding, with IDs in hexadecimal and 64-bit integers as strings.
    private var json: JSON {
        let resource = resource.map { Self.json($0.name, .text($0.text)) }
        let scope = JSON.object([
            ("name", .string(Self.scope.name)), ("version", .string(Self.scope.version)),
        ])
        let scopeSpans = JSON.object([("scope", scope), ("spans", .array(spans.map(json)))])
        return .object([
            (
                "resourceSpans",
                .array([
                    .object([
                        ("resource", .object([("attributes", .array(resource))])),
                        ("scopeSpans", .array([scopeSpans])),
                    ])
                ])
            )
        ])
    }

    private func json(_ span: TracedRequest.Span) -> JSON {
        var members: [(String, JSON)] = [
            ("traceId", .string("\(span.traceID)")), ("spanId", .string(span.spanID.sixteenDigits)),
        ]
        if let parent = span.parentID {
            members.append(("parentSpanId", .string(parent.sixteenDigits)))
        }
        members += [
            ("name", .string(span.name)), ("kind", .unsigned(span.kind.rawValue)),
            ("startTimeUnixNano", .string("\(span.begin &+ clockOffset)")),
            ("endTimeUnixNano", .string("\(span.end &+ clockOffset)")),
            ("attributes", .array(span.attributes.map { Self.json($0.name, $0.value) })),
        ]
        if let error = span.error {
            let status = JSON.object([
                ("code", .unsigned(Self.errorStatus)), ("message", .string(error)),
            ])
            members.append(("status", status))
        }
        return .object(members)
    }

    private static func json(_ name: String, _ value: TracedRequest.AttributeValue) -> JSON {
        let value: (String, JSON) =
            switch value {
            case .text(let text): ("stringValue", .string(text))
            case .number(let number): ("intValue", .string("\(number)"))
            }
        return .object([("key", .string(name)), ("value", .object([value]))])
    }
}
