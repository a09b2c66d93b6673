import Foundation
import Testing

/// A CA for one test, run with openssl in a temporary directory that is removed with it.
package final class TestCA {
    /// A certificate and its key.
    package struct Pair {
        package var certificate: String
        package var key: String

        package init(certificate: String, key: String) {
            self.certificate = certificate
            self.key = key
        }

        /// The flags for kvctl and etcdctl.
        package var flags: [String] { ["--cert", certificate, "--key", key] }
    }

    package let directory: URL
    package var certificate: String { path("ca.pem") }

    package init(name: String = "Test CA") throws {
        directory = FileManager.default.temporaryDirectory
            .appendingPathComponent("martlet-ca-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        let configuration = """
            [ca]
            default_ca = own
            [own]
            dir = \(directory.path)
            database = $dir/index
            new_certs_dir = $dir
            certificate = $dir/ca.pem
            private_key = $dir/ca.key
            rand_serial = yes
            default_md = sha256
            default_crl_days = 30
            unique_subject = no
            copy_extensions = copy
            policy = any
            [any]
            commonName = supplied
            """
        try write(configuration, "ca.cnf")
        try write("", "index")
        try openssl(
            ["req", "-x509", "-days", "30", "-subj", "/CN=\(name)", "-out", certificate]
                + newKey("ca.key"))
    }

    deinit { try? FileManager.default.removeItem(at: directory) }

    package func path(_ file: String) -> String { directory.appendingPathComponent(file).path }

    package func write(_ text: String, _ file: String) throws {
        try Data(text.utf8).write(to: directory.appendingPathComponent(file))
    }

    @discardableResult
    package func openssl(_ arguments: [String]) throws -> String {
        let result = try run("openssl", arguments)
        try #require(result.code == 0, "openssl \(arguments): \(result.errors)")
        return result.output
    }

    private func newKey(_ file: String) -> [String] {
        [
            "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout",
            path(file),
        ]
    }

    /// Issues a certificate.
    ///
    /// - Parameters:
    ///   - name: the common name, which also names the files.
    ///   - hosts: the SANs in openssl's syntax, such as `DNS:a,IP:10.0.0.1`; empty for none.
    ///   - days: the validity period, relative to now.
    package func issue(
        _ name: String, hosts: String = "DNS:localhost,IP:127.0.0.1", days: Range<Int> = -1..<30
    ) throws -> Pair {
        let pair = Pair(certificate: path("\(name).pem"), key: path("\(name).key"))
        let request = path("\(name).csr")
        try openssl(
            ["req", "-new", "-subj", "/CN=\(name)", "-out", request] + newKey("\(name).key")
                + (hosts.isEmpty ? [] : ["-addext", "subjectAltName=\(hosts)"]))
        try openssl([
            "ca", "-batch", "-notext", "-config", path("ca.cnf"), "-in", request, "-out",
            pair.certificate, "-startdate", Self.date(days.lowerBound), "-enddate",
            Self.date(days.upperBound),
        ])
        return pair
    }

    /// Revokes certificates, and returns the path of the CRL.
    package func revoke(_ pairs: Pair...) throws -> String {
        for pair in pairs {
            try openssl(["ca", "-config", path("ca.cnf"), "-revoke", pair.certificate])
        }
        try openssl(["ca", "-config", path("ca.cnf"), "-gencrl", "-out", path("revoked.pem")])
        return path("revoked.pem")
    }

    private static func date(_ days: Int) -> String {
        var time = Glibc.time(nil) + days * 86_400
        var parts = tm()
        gmtime_r(&time, &parts)
        var text = [CChar](repeating: 0, count: 32)
        strftime(&text, text.count, "%Y%m%d%H%M%SZ", &parts)
        return String(
            decoding: text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }
}
