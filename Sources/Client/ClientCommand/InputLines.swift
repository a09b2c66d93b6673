import Glibc
import MartletTextDecoding

/// Reads the lines of stdin. Each is returned as soon as it is complete, so interactive input works.
package struct InputLines {
    private let descriptor: Int32
    private var pending: ArraySlice<UInt8> = []

    package init(_ descriptor: Int32 = STDIN_FILENO) { self.descriptor = descriptor }

    /// The bytes of the next line without LF or CRLF, or nil at the end of the input.
    package mutating func next() throws(CommandFailure) -> [UInt8]? {
        var line: [UInt8] = []
        while line.last != 0x0a {
            if pending.isEmpty { pending = try FileIO.readSome(descriptor, name: "stdin")[...] }
            if pending.isEmpty { break }
            let end: Int = pending.firstIndex(of: 0x0a).map { $0 + 1 } ?? pending.endIndex
            guard !pending[..<end].contains(0) else {
                throw .usage("stdin has zero bytes, as UTF-16 does; send it as UTF-8")
            }
            line += pending[..<end]
            pending = pending[end...]
        }
        guard !line.isEmpty else { return nil }
        for ending: UInt8 in [0x0a, 0x0d] where line.last == ending { line.removeLast() }
        return Array(line.withoutByteOrderMark)
    }
}
