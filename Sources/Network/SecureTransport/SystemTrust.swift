import MartletCertificates
import MartletFileAccess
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
struct SystemTrust: Sendable {
    private static let bundles = [
        "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem",
    ]
    private static let hashedDirectory = "/etc/ssl/certs"
    private static let maxFileBytes: Int = 64 << 20
    private static let cache = Mutex<(stamps: [FileStamp], certificates: [[UInt8]])>(([], []))

    /// In DER. There are hundreds, so a handshake parses only those that it may need.
    private let certificates: [[UInt8]]

    /// The files are read again only after a change, because health checks call this on every run.
    init() {
        let paths = Self.paths()
        let stamps = paths.map { FileStamp($0) }
        certificates = Self.cache.withLock { cache in
            guard cache.stamps != stamps else { return cache.certificates }
            cache = (stamps, [])
            for (path, stamp) in zip(paths, stamps) where stamp != .missing {
                let file = PEMFile((try? FileBytes.read(path, maxBytes: Self.maxFileBytes)) ?? [])
                cache.certificates += file.blocks.filter { $0.label == "CERTIFICATE" }.map(\.bytes)
            }
            return cache.certificates
        }
    }

    /// The CAs that mention an issuer of these certificates, or of those CAs in turn. As in Go, a
    /// CA's name must have the same encoding there.
    func anchors(for presented: [ParsedCertificate]) -> [ParsedCertificate] {
        var seen: Set<[UInt8]> = []
        var found: [ParsedCertificate] = presented
        var next: Int = 0
        while next < found.count {
            let name: [UInt8] = found[next].facts.issuer.encoded
            let matches: [[UInt8]] = certificates.filter {
                Self.bytes($0, contain: name) && seen.insert($0).inserted
            }
            found += matches.compactMap {
                (try? NIOSSLCertificate(bytes: $0, format: .der)).flatMap(ParsedCertificate.init)
            }
            next += 1
        }
        return Array(found.dropFirst(presented.count))
    }

    private static func bytes(_ whole: [UInt8], contain part: [UInt8]) -> Bool {
        (0..<max(whole.count - part.count + 1, 0)).contains { start in
            whole[start] == part.first && whole[start..<start + part.count].elementsEqual(part)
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
