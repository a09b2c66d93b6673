import ArgumentParser
import Glibc
import MartletClientCommand

/// `--encrypt-to`.
struct BackupEncryption: ParsableArguments {
    typealias Download = (_ write: ([UInt8]) throws -> Void) async throws -> Void

    @Option(
        name: .customLong("encrypt-to"),
        help: ArgumentHelp(
            "Encrypt with age to this public key. Repeatable.", valueName: "recipient"))
    var recipients: [String] = []

    var isEnabled: Bool { !recipients.isEmpty }

    func validate() throws {
        if recipients.contains("") {
            throw ValidationError("--encrypt-to is empty; check for an unset variable")
        }
        // age would repeat it in its error.
        if recipients.contains(where: {
            $0.contains("AGE-SECRET-KEY-") || $0.contains("PRIVATE KEY")
        }) {
            throw ValidationError(
                "--encrypt-to has a private key; pass the public one, which `age-keygen -y FILE` prints"
            )
        }
    }

    /// Verifies a download and encrypts it as it arrives. Returns the length of the plaintext.
    ///
    /// - Parameter output: is called at the first bytes, so that a failure before them writes nothing.
    @discardableResult
    func encrypt(to output: @escaping () -> Int32, _ download: Download) async throws -> Int {
        var ends: [Int32] = [-1, -1]
        guard
            socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0
        else { throw FileIO.failure("cannot create", "a pipe to age") }
        defer { for end in ends where end >= 0 { close(end) } }
        var age: Age?
        var check = DownloadCheck()
        try await download { bytes in
            try check.take(bytes)
            if age == nil {
                age = try Age(
                    recipients.map { "--recipient=\($0)" }, input: ends[0], output: output())
                close(exchange(&ends[0], with: -1))
            }
            do throws(CommandFailure) {
                try FileIO.writeAll(bytes, to: ends[1], name: "age")
            } catch {
                throw Self.failure(age?.finish() ?? error.text)
            }
        }
        try check.finish()
        close(exchange(&ends[1], with: -1))
        if let cause = age?.finish() { throw Self.failure(cause) }
        return check.byteCount
    }

    private static func failure(_ cause: String) -> CommandFailure {
        CommandFailure(lines: ["nothing was saved; check --encrypt-to and the disk", "  \(cause)"])
    }
}
