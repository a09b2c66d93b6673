import CMartletAsyncIO
import Glibc
import MartletDataDirectory
import MartletSocketTransport

/// Performs asynchronous direct writes, one at a time. The kernel bypasses its page cache and
/// signals the loop when the bytes are durable, so no thread has to wait.
///
/// The buffer is not freed at shutdown, because the kernel may still be completing the last write.
final class KernelWriter {
    /// The reason why asynchronous writes are unavailable.
    struct Unavailable: Error {
        var reason: String
    }

    /// The result of a write.
    enum Outcome {
        case written(Int)
        /// The write would have blocked, or a signal interrupted it. Nothing failed, and the same
        /// write can be retried.
        case interrupted
        /// The file system or the device does not support such writes.
        case unsupported(String)
        case failed(Int32)
    }

    private let context: UInt
    private let descriptor: Int32
    private let signal: EventSignal
    /// The aligned source buffer, which must not change while a write is in progress.
    private var buffer = UnsafeMutableRawBufferPointer(start: nil, count: 0)

    /// Creates the writer. Call it on the loop.
    ///
    /// - Parameter ended: Called on the loop when `take` has a result.
    init(loop: SocketLoop, ended: @escaping () -> Void) throws(Unavailable) {
        var context: UInt = 0
        var descriptor: Int32 = -1
        let code = martlet_asyncio_open(&context, &descriptor)
        guard code == 0 else { throw Unavailable(reason: String(cString: strerror(code))) }
        do {
            signal = try EventSignal(descriptor: descriptor, loop: loop, raised: ended)
        } catch {
            // The context is not destroyed, which is harmless because no write is in progress.
            Glibc.close(descriptor)
            throw Unavailable(reason: "\(error)")
        }
        self.context = context
        self.descriptor = descriptor
    }

    /// Starts writing whole sectors to a file opened for direct I/O. Returns nil if the write has
    /// started, or else the reason why not.
    func begin(_ bytes: [UInt8], at offset: Int, of file: Int32) -> Outcome? {
        if buffer.count < bytes.count {
            buffer.deallocate()
            buffer = .allocate(
                byteCount: bytes.count * 2, alignment: PosixDisk.directAlignment)
        }
        buffer.copyBytes(from: bytes)
        let code = martlet_asyncio_begin(
            context, file, buffer.baseAddress, bytes.count, off_t(offset), descriptor)
        switch code {
        case 0: return nil
        case EAGAIN: return .interrupted
        default: return .unsupported(String(cString: strerror(code)))
        }
    }

    /// Returns the result of the write, or nil while it is in progress.
    func take() -> Outcome? {
        var result: Int64 = 0
        guard martlet_asyncio_take(context, &result) == 1 else { return nil }
        guard result < 0 else { return .written(Int(result)) }
        let code = Int32(-result)
        switch code {
        case EAGAIN, EINTR: return .interrupted
        case EINVAL, EOPNOTSUPP: return .unsupported(String(cString: strerror(code)))
        default: return .failed(code)
        }
    }

    /// Stops the completion callbacks.
    func close() { signal.close() }
}
