import Glibc
import KVCore
import MartletByteCoding
import MartletJSONCoding
import MartletReplica
import MartletServiceProcess
import MartletSettings

/// Formats audit lines. It runs on the event loop for every write, so it copies bytes into one
/// reused buffer and builds no JSON tree.
final class AuditFormatter {
    private let ending: [UInt8]
    /// The current line. It reuses the previous line's opening (everything before the name of the
    /// change), which consecutive entries often share.
    @exclusivity(unchecked) private var line: UnsafeMutableRawBufferPointer = .allocate(
        byteCount: 1_024, alignment: 1)
    @exclusivity(unchecked) private var length: Int = 0
    /// The offsets in `line` at which the time and the opening end.
    @exclusivity(unchecked) private var ends: (time: Int, opening: Int) = (0, 0)
    /// The time, user and extras of the entry from which the opening was built.
    @exclusivity(unchecked) private var time: UInt64?
    @exclusivity(unchecked) private var user: ArraySlice<UInt8> = []
    @exclusivity(unchecked) private var extras: ArraySlice<UInt8> = []

    init(cluster: String) { ending = Array(",\"cluster\":\"\(cluster)\"}\n".utf8) }

    deinit { line.deallocate() }

    /// Appends the line for one entry: its author, the change, the revision and the log index.
    func append(_ entry: borrowing AuditedEntry, to out: inout [UInt8]) {
        writeOpening(entry.envelope)
        if entry.envelope.kind == .put {
            write("\"put\"")
        } else if entry.envelope.kind == .txn {
            write("\"txn\"")
        } else {
            let (name, details) = entry.request
            write(json: .string(name))
            for (name, value) in details {
                write(bytes: Array(",\"\(name)\":".utf8))
                write(json: value)
            }
        }
        if let first = entry.firstChange {
            if entry.changeCount == 1 {
                write(first.isDeletion ? ",\"deleted\":[" : ",\"put\":[")
                first.withKey { write(text: $0) }
                write("]")
            } else {
                writeKeys([first] + entry.otherChanges, of: entry.changeCount)
            }
        }
        write(UInt64(entry.revision), after: ",\"revision\":")
        write(entry.index, after: ",\"index\":")
        write(bytes: ending)
        let whole = UnsafeRawBufferPointer(rebasing: line[..<length])
        ByteWriter.append(byteCount: whole.count, to: &out) { $0.write(whole) }
    }

    private func writeOpening(_ envelope: borrowing Envelope) {
        if time != envelope.time {
            time = envelope.time
            length = 0
            write("{\"time\":")
            write(json: .string(WallClock.text(milliseconds: envelope.time)))
            ends.time = length
        } else if Self.isSame(envelope.user, user), Self.isSame(envelope.extras, extras) {
            return length = ends.opening
        }
        user = envelope.user
        extras = envelope.extras
        length = ends.time
        write(",\"user\":")
        envelope.user.withUnsafeBytes(write(text:))
        let fields = EntryExtras(decoding: envelope.extras)
        if !fields.address.isEmpty {
            write(",\"from\":")
            ChangeOrigin.address(in: fields.address).withUnsafeBytes(write(text:))
        }
        if let reason = fields.reason, !reason.isEmpty {
            write(",\"reason\":")
            reason.withUnsafeBytes(write(text:))
        }
        write(",\"change\":")
        ends.opening = length
    }

    private static func isSame(_ left: ArraySlice<UInt8>, _ right: ArraySlice<UInt8>) -> Bool {
        left.count == right.count
            && left.withUnsafeBytes { left in
                right.withUnsafeBytes {
                    guard let own = left.baseAddress, let other = $0.baseAddress else {
                        return true
                    }
                    return memcmp(own, other, left.count) == 0
                }
            }
    }

    private func writeKeys(_ changes: [KeyVersion], of count: Int) {
        writeKeys(changes, deleted: false, after: ",\"put\":[")
        writeKeys(changes, deleted: true, after: ",\"deleted\":[")
        if count > changes.count { write(UInt64(count), after: ",\"keys\":") }
    }

    private func writeKeys(_ changes: [KeyVersion], deleted: Bool, after start: StaticString) {
        var isFirst = true
        for change in changes where change.isDeletion == deleted {
            write(isFirst ? start : ",")
            change.withKey { write(text: $0) }
            isFirst = false
        }
        if !isFirst { write("]") }
    }

    // MARK: - Bytes

    /// Extends the line by `count` bytes and returns the new region.
    @inline(__always)
    private func extend(by count: Int) -> UnsafeMutableRawBufferPointer {
        if length + count > line.count { grow(to: 2 * (length + count)) }
        length += count
        return UnsafeMutableRawBufferPointer(rebasing: line[(length - count)..<length])
    }

    private func grow(to count: Int) {
        let larger = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 1)
        larger.copyMemory(from: UnsafeRawBufferPointer(line))
        line.deallocate()
        line = larger
    }

    @inline(__always)
    private func write(_ literal: StaticString) {
        literal.withUTF8Buffer { extend(by: $0.count).copyMemory(from: UnsafeRawBufferPointer($0)) }
    }

    private func write(bytes: [UInt8]) {
        bytes.withUnsafeBytes { extend(by: $0.count).copyMemory(from: $0) }
    }

    private func write(json: JSON) {
        var bytes: [UInt8] = []
        json.append(to: &bytes)
        write(bytes: bytes)
    }

    private func write(_ number: UInt64, after label: StaticString) {
        write(label)
        var count = 1
        var rest = number
        while rest >= 10 {
            count += 1
            rest = rest / 10
        }
        let digits = extend(by: count)
        rest = number
        for index in digits.indices.reversed() {
            digits[index] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        }
    }

    /// Writes the same bytes as `AuditLine.text`, with a fast path for text that needs no escaping,
    /// repair or truncation.
    private func write(text: UnsafeRawBufferPointer) {
        let quote = UInt8(ascii: "\"")
        let backslash = UInt8(ascii: "\\")
        guard text.count <= AuditLine.maxKeyBytes,
            text.allSatisfy({ $0 >= 0x20 && $0 < 0x7f && $0 != quote && $0 != backslash })
        else { return write(json: AuditLine.text(text)) }
        write("\"")
        extend(by: text.count).copyMemory(from: text)
        write("\"")
    }
}
