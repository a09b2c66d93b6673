import MartletSettings

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// Bounded reads and complete writes. Paths need not be UTF-8: see `String(rawBytes:)`.
package enum FileBytes {
    private static let chunkBytes: Int = 64 << 10

    /// Reads a whole file. It ignores the reported size, so pipes and `/proc` work too.
    package static func read(_ path: String, maxBytes: Int) throws(FileError) -> [UInt8] {
        let descriptor = retryingInterrupts { open(path.cPath, O_RDONLY | O_CLOEXEC) }
        guard descriptor >= 0 else { throw FileError(.open, path) }
        defer { close(descriptor) }
        return try read(descriptor, name: path, maxBytes: maxBytes)
    }

    /// Reads a descriptor to its end. `name` appears in errors.
    package static func read(_ descriptor: Int32, name: String, maxBytes: Int) throws(FileError)
        -> [UInt8]
    {
        var content: [UInt8] = []
        while true {
            let chunk = try readChunk(descriptor, name: name)
            if chunk.isEmpty { return content }
            guard chunk.count <= maxBytes - content.count else {
                throw FileError(.read, name, code: EFBIG)
            }
            content += chunk
        }
    }

    /// Waits for input and returns what is available; empty at the end.
    package static func readChunk(_ descriptor: Int32, name: String) throws(FileError) -> [UInt8] {
        var count = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: chunkBytes) { buffer, initialized in
            count = retryingInterrupts { systemRead(descriptor, buffer.baseAddress, buffer.count) }
            initialized = max(count, 0)
        }
        if count < 0, errno == EAGAIN {
            waitUntilReady(descriptor, for: POLLIN)
            return try readChunk(descriptor, name: name)
        }
        guard count >= 0 else { throw FileError(.read, name) }
        return bytes
    }

    /// Writes all bytes, continuing after short writes.
    package static func write(_ bytes: [UInt8], to descriptor: Int32, name: String)
        throws(FileError)
    {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = retryingInterrupts {
                rest.withUnsafeBytes { systemWrite(descriptor, $0.baseAddress, $0.count) }
            }
            if count < 0, errno == EAGAIN {
                waitUntilReady(descriptor, for: POLLOUT)
                continue
            }
            guard count > 0 else { throw FileError(.write, name) }
            rest = rest.dropFirst(count)
        }
    }

    /// Another process may have made an inherited pipe non-blocking.
    private static func waitUntilReady(_ descriptor: Int32, for event: Int32) {
        var waiting = pollfd(fd: descriptor, events: Int16(event), revents: 0)
        _ = poll(&waiting, 1, -1)
    }
}

// Within `FileBytes`, its own methods shadow the C functions, whose module depends on the platform.
private func systemRead(_ descriptor: Int32, _ bytes: UnsafeMutableRawPointer?, _ count: Int) -> Int
{
    read(descriptor, bytes, count)
}

private func systemWrite(_ descriptor: Int32, _ bytes: UnsafeRawPointer?, _ count: Int) -> Int {
    write(descriptor, bytes, count)
}

func retryingInterrupts<Value: SignedInteger>(_ call: () -> Value) -> Value {
    while true {
        let result = call()
        if result >= 0 || errno != EINTR { return result }
    }
}

extension String {
    /// The path as a C string.
    var cPath: [CChar] { rawBytes.map { CChar(truncatingIfNeeded: $0) } + [0] }
}
