import Glibc
import MartletClientCommand

/// The file in which a command can explain why it failed. The command finds it in
/// `$MARTLET_REASON`.
final class ReasonFile: Sendable {
    static let variable = "MARTLET_REASON"
    /// The command inherits the file as this descriptor, so it needs no name and no cleanup.
    static let commandDescriptor: Int32 = 3
    static let path = "/dev/fd/\(commandDescriptor)"
    private static let maximumBytes = 1_000

    let descriptor: Int32

    init() throws(CommandFailure) { descriptor = try ChildProcess.unnamedFile([]) }

    deinit { close(descriptor) }

    /// The content as one line; empty if the command wrote nothing.
    var text: String {
        var bytes = [UInt8](repeating: 0, count: Self.maximumBytes)
        let count = pread(descriptor, &bytes, bytes.count, 0)
        return String(decoding: bytes.prefix(max(count, 0)), as: UTF8.self)
            .split(whereSeparator: \.isNewline).joined(separator: " ")
    }
}
