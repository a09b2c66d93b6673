import ArgumentParser
import Glibc
import MartletByteCoding
import MartletCertificates
import MartletClientCommand
import MartletFileAccess
import MartletSettings

/// The files of `kvctl tls`. Each member and client has a subdirectory with all that it needs, so
/// that it can be copied as a whole, without the CA's key.
struct CertificateDirectory: ParsableArguments {
    struct File {
        let name: String
        let content: [UInt8]
        var isPrivate: Bool = false
    }

    static let caCertificate: String = "ca.pem"
    static let caKey: String = "ca.key"
    /// Far more than a bundle of all public CAs.
    private static let maxFileBytes: Int = 1 << 20

    @Option(
        name: .customLong("dir"),
        help: ArgumentHelp("The directory of the CA and its certificates.", valueName: "directory"),
        completion: .directory)
    var root: String = "tls"

    @Flag(help: "Replace existing files, to renew a certificate.")
    var overwrite: Bool = false

    func validate() throws {
        guard root.isEmpty || root == "-" else { return }
        throw ValidationError("--dir must name a directory")
    }

    func path(_ parts: [String]) -> String {
        (root.hasSuffix("/") ? root : root + "/") + parts.joined(separator: "/")
    }

    var hasAuthority: Bool { [Self.caCertificate, Self.caKey].contains { exists([$0]) } }

    func authority() throws -> CertificateAuthority {
        guard hasAuthority else {
            throw CommandFailure(
                "\(root) has no readable CA; pass its --dir, or create one with: \(caCommand)")
        }
        do {
            return try CertificateAuthority(
                certificates: FileBytes.read(
                    path([Self.caCertificate]), maxBytes: Self.maxFileBytes),
                key: FileBytes.read(path([Self.caKey]), maxBytes: Self.maxFileBytes))
        } catch {
            let cause: String = (error as? MalformedBytes)?.reason ?? "\(error)"
            throw CommandFailure(
                """
                cannot use the CA in \(root): \(cause); put back its \(Self.caCertificate) and \
                \(Self.caKey), or create a new CA in another --dir
                """)
        }
    }

    /// The alternative names of a certificate file; none if it is missing or unreadable.
    func names(ofCertificate parts: [String]) -> CertificateNames {
        guard let bytes = try? FileBytes.read(path(parts), maxBytes: Self.maxFileBytes),
            let block = PEMFile(bytes).blocks.first,
            let facts = try? CertificateFacts(block.bytes)
        else { return CertificateNames() }
        return facts.names
    }

    var caCommand: String { "kvctl tls ca --dir=\(root.shellQuoted)" }

    /// Fails unless `--overwrite` is given exactly if one of these files exists. In a mistyped directory,
    /// a renewal would otherwise make a new CA.
    func checkOverwrite(of names: [String], in subdirectory: [String]) throws(CommandFailure) {
        switch (names.first { exists(subdirectory + [$0]) }, overwrite) {
        case (nil, false), (_?, true): return
        case (let name?, false):
            throw CommandFailure(
                "\(path(subdirectory + [name])) exists; to renew the certificate, add --overwrite")
        case (nil, true):
            throw CommandFailure(
                "\(path(subdirectory + [names[0]])) does not exist, so there is nothing to renew; check "
                    + "the name and --dir, or omit --overwrite")
        }
    }

    /// Writes and syncs all files before it renames any, so that a full disk cannot separate a
    /// certificate from its key.
    func write(_ files: [File], to subdirectory: [String]) throws {
        for depth in 0...subdirectory.count {
            let directory: String = path(Array(subdirectory.prefix(depth)))
            let result: Int32 = FileIO.withPath(directory.rawBytes) { mkdir($0, 0o700) }
            guard result == 0 || errno == EEXIST else {
                throw FileIO.failure("cannot create", directory)
            }
        }
        let staged: [AtomicFile] = try files.map { file in
            let staging = try AtomicFile(
                path(subdirectory + [file.name]), isPrivate: file.isPrivate)
            try staging.write(file.content)
            try staging.stage(isSynced: true)
            return staging
        }
        for file in staged { try file.commit(isSynced: true) }
    }

    func exists(_ parts: [String]) -> Bool {
        var status = stat()
        return FileIO.withPath(path(parts).rawBytes) { lstat($0, &status) } == 0
    }
}
