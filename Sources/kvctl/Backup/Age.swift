import ArgumentParser
import CMartletGuard
import Glibc
import MartletClientCommand
import MartletSettings

/// A run of the program `age`, which encrypts and decrypts backups; see https://age-encryption.org/v1.
/// Plaintext passes only through pipes and memory.
final class Age {
    static let suffix: String = ".age"
    private static let magic: [UInt8] = Array("age-encryption.org/v1\n".utf8)
    private static let armoredMagic: [UInt8] = Array("-----BEGIN AGE ENCRYPTED FILE-----".utf8)
    private static let maxHeaderBytes: Int = 1 << 20
    private static let nonceBytes: Int = 16
    private static let tagBytes: Int = 16
    private static let chunkBytes: Int = 64 << 10

    private var child: ChildProcess?
    private let errors: Int32

    init(_ arguments: [String], input: Int32, output: Int32) throws(CommandFailure) {
        errors = try Self.memoryFile()
        do throws(CommandFailure) {
            child = try ChildProcess.start(["age"] + arguments, streams: [input, output, errors])
        } catch {
            throw CommandFailure(
                "\(error.text); encrypted backups need that program, as from `apt install age`")
        }
    }

    deinit {
        child?.notify(SIGKILL)
        _ = finish()
        close(errors)
    }

    /// Waits for the program, and returns why it has failed.
    func finish() -> String? {
        guard let child = child.take(), Children.wait(for: child.pid) != 0 else { return nil }
        lseek(errors, 0, SEEK_SET)
        let text: String = String(rawBytes: (try? FileIO.readSome(errors, name: "age")) ?? [])
        return text.split(separator: "\n").first.map(String.init) ?? "age was killed"
    }

    private static func memoryFile() throws(CommandFailure) -> Int32 {
        let file: Int32 = martlet_memory_file()
        guard file >= 0 else { throw FileIO.failure("cannot create", "a file in memory") }
        _ = fcntl(file, F_SETFD, FD_CLOEXEC)
        return file
    }

    static func isEncrypted(_ file: InputFile) -> Bool {
        let start: [UInt8] = file.start(maxBytes: armoredMagic.count)
        return start.starts(with: magic) || start == armoredMagic
    }

    /// The length of the plaintext, which needs no key; nil without a whole header.
    static func plaintextByteCount(of file: InputFile) -> Int? {
        let start: [UInt8] = file.start(maxBytes: maxHeaderBytes)
        let lines = start.lazy.split(separator: UInt8(ascii: "\n"))
        guard start.starts(with: magic),
            let last = lines.first(where: { $0.starts(with: "--- ".utf8) })
        else { return nil }
        let payload: Int = file.byteCount - (last.endIndex + 1) - nonceBytes
        let chunks: Int = (payload + chunkBytes + tagBytes - 1) / (chunkBytes + tagBytes)
        return payload - chunks * tagBytes
    }

    static func decrypt(_ file: InputFile, identity: String) throws(CommandFailure) -> InputFile {
        let plaintext: Int32 = try memoryFile()
        defer { close(plaintext) }
        lseek(file.descriptor, 0, SEEK_SET)
        let age = try Age(
            ["--decrypt", "--identity=\(identity)"], input: file.descriptor, output: plaintext)
        if let cause = age.finish() {
            throw CommandFailure(
                lines: [
                    "cannot decrypt \(file.name); it needs the identity of one of its recipients, and "
                        + "must be complete", "  \(cause)",
                ])
        }
        return try InputFile(duplicating: plaintext, name: file.name)
    }
}

/// `--identity`, of every command that reads a backup.
struct IdentityOption: ParsableArguments {
    @Option(
        name: .customLong("identity"),
        help: ArgumentHelp("The age identity that opens an encrypted backup.", valueName: "file"),
        completion: .file())
    var path: String?

    func open(_ file: InputFile) throws(CommandFailure) -> InputFile {
        guard Age.isEncrypted(file) else { return file }
        guard let path, !path.isEmpty else {
            throw CommandFailure(
                "\(file.name) is encrypted; name the private key with --identity FILE")
        }
        return try Age.decrypt(file, identity: path)
    }
}
