import NIOSSL
import Synchronization

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// The CAs that the operating system trusts, plus those in `SSL_CERT_FILE` and `SSL_CERT_DIR`.
enum SystemTrust {
    private static let bundles = [
        "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem",
    ]
    private static let hashedDirectory = "/etc/ssl/certs"
    private static let cache = Mutex<(stamps: [FileStamp], anchors: [ParsedCertificate])>(([], []))

    /// Returns the trusted CAs. The files are parsed again only after a change, because health
    /// checks call this on every run.
    static func anchors() -> [ParsedCertificate] {
        let paths = paths()
        let stamps = paths.map { FileStamp($0) }
        return cache.withLock { cache in
            guard cache.stamps != stamps else { return cache.anchors }
            var seen: Set<[UInt8]> = []
            var anchors: [ParsedCertificate] = []
            for (path, stamp) in zip(paths, stamps) where stamp != .missing {
                for certificate in (try? NIOSSLCertificate.fromPEMFile(path)) ?? [] {
                    guard let der = try? certificate.toDERBytes(), seen.insert(der).inserted,
                        let anchor = ParsedCertificate(certificate)
                    else { continue }
                    anchors.append(anchor)
                }
            }
            cache = (stamps, anchors)
            return anchors
        }
    }

    private static func paths() -> [String] {
        func variable(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }
        func files(in directory: String) -> [String] {
            let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
            return names.sorted().map { "\(directory)/\($0)" }
        }
        var paths = [bundles.first { FileStamp($0) != .missing }, variable("SSL_CERT_FILE")]
            .compactMap(\.self)
        // Use only the links that `openssl rehash` creates, such as 1a2b3c4d.0, because servers
        // keep their own certificates in this directory too.
        paths += files(in: hashedDirectory).filter { path in
            let parts = path.dropFirst(hashedDirectory.count + 1).split(separator: ".")
            return parts.count == 2 && parts[0].count == 8 && parts[0].allSatisfy(\.isHexDigit)
                && Int(parts[1]) != nil
        }
        for directory in variable("SSL_CERT_DIR")?.split(separator: ":") ?? [] {
            paths += files(in: String(directory))
        }
        return paths
    }
}
