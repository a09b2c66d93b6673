import EtcdWire

/// Transcodes a message to JSON while its bytes arrive in pieces of any size. It descends into
/// nested messages, so it never buffers more than one key or value.
package struct StreamingTranscoder {
    /// The open messages, outermost first. `remaining` excludes the bytes of the next open message.
    private var open: [(writer: MessageWriter, remaining: Int)]
    /// The buffered start of an incomplete field.
    private var rest: [UInt8] = []

    /// Creates a transcoder at the start of a message.
    package init(_ name: MessageName) {
        open = [(MessageWriter(name, depth: EtcdJSON.maxMessageDepth), .max)]
    }

    /// Appends the JSON for the fields that this piece completes.
    package mutating func append(_ piece: [UInt8], to out: inout [UInt8]) throws(WireError) {
        rest.append(contentsOf: piece)
        let written = try write(rest[...], to: &out)
        // Copy the remainder, so that a response which waits for its client does not retain the
        // capacity of a large value.
        if written > 0 { rest = Array(rest[written...]) }
    }

    /// Appends the end of the JSON.
    package func end(to out: inout [UInt8]) throws(WireError) {
        guard rest.isEmpty, open.count == 1 else { throw .truncated }
        open[0].writer.end(to: &out)
    }

    /// Transcodes the complete fields and returns the number of bytes consumed.
    private mutating func write(
        _ all: ArraySlice<UInt8>, to out: inout [UInt8]
    ) throws(WireError) -> Int {
        var bytes = all
        while true {
            let inner = open.count - 1
            let count = try Self.endOfWholeFields(bytes.prefix(open[inner].remaining))
            try open[inner].writer.append(bytes.prefix(count), to: &out)
            bytes = bytes.dropFirst(count)
            open[inner].remaining -= count
            guard open[inner].remaining > 0 else {
                open.removeLast().writer.end(to: &out)
                continue
            }
            var head = WireReader(bytes)
            guard let tag = try? head.nextTag(), tag.wireType == .lengthDelimited,
                let size = try? head.varint(),
                let writer = try open[inner].writer.beginMessage(tag.fieldNumber, to: &out)
            else { return all.count - bytes.count }
            guard size <= open[inner].remaining - head.readCount else { throw .truncated }
            open[inner].remaining -= head.readCount + Int(size)
            open.append((writer, Int(size)))
            bytes = bytes.dropFirst(head.readCount)
        }
    }

    private static func endOfWholeFields(_ bytes: ArraySlice<UInt8>) throws(WireError) -> Int {
        var reader = WireReader(bytes)
        var end = 0
        do throws(WireError) {
            while let tag = try reader.nextTag() {
                try reader.skip(tag)
                end = reader.readCount
            }
        } catch {
            guard error == .truncated else { throw error }
        }
        return end
    }
}
