import EtcdWire

/// Writes a message as JSON whose bytes come in pieces of any size. It descends into nested
/// messages, so it never buffers more than one key or value.
package struct MessageInPieces {
    /// The messages that have begun, the outermost first, with the bytes that each still lacks
    /// apart from those of the next.
    private var open: [(writer: MessageWriter, remaining: Int)]
    /// The beginning of a field that isn't there as a whole.
    private var rest: [UInt8] = []

    /// A message of which nothing has come.
    package init(_ name: MessageName) {
        open = [(MessageWriter(name, depth: EtcdJSON.maxMessageDepth), .max)]
    }

    /// Appends the JSON for what is whole with this piece.
    package mutating func append(_ piece: [UInt8], to out: inout [UInt8]) throws(WireError) {
        rest.append(contentsOf: piece)
        let written = try write(rest[...], to: &out)
        // A copy, so that a call which waits for its client does not keep a large value's capacity.
        if written > 0 { rest = Array(rest[written...]) }
    }

    /// Appends the end of the JSON.
    package func end(to out: inout [UInt8]) throws(WireError) {
        guard rest.isEmpty, open.count == 1 else { throw .truncated }
        open[0].writer.end(to: &out)
    }

    /// Returns how many bytes it has consumed.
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
