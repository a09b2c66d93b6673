import CMartletResolver
import Dispatch
import FoundationEssentials
import Glibc
import MartletCertificates
import MartletIPAddresses
import MartletSecureTransport
import MartletSocketTransport
import NIOCore

/// Checks that a peer's certificate covers the address that it connects from, as etcd requires
/// unless `--peer-skip-client-san-verification` is set.
enum PeerOrigin {
    /// Returns the check for the TLS gate. If the certificate has host names but not the address,
    /// it queries the resolver on another thread, because a lookup may block for seconds.
    static func approval(on loop: SocketLoop) -> TLSServerGate.Approval {
        { facts, address, judged in
            guard let address, let ip = address.ipAddress else { return judged(nil) }
            let names = facts.names
            if names.isEmpty || names.contains(ip) { return judged(nil) }
            let rejection = CertificateRejection.nameMismatch(facts, host: ip)
            guard !names.hosts.isEmpty else { return judged(rejection) }
            let judgement = NIOLoopBound(judged, eventLoop: loop)
            DispatchQueue.global().async {
                let isKnown = resolves(names, to: address)
                loop.execute { judgement.value(isKnown ? nil : rejection) }
            }
        }
    }

    private static func resolves(_ names: CertificateNames, to address: SocketAddress) -> Bool {
        guard let ip = address.ipAddress.flatMap({ IPAddress($0) }) else { return false }
        func matches(_ host: String) -> Bool { covers(names, reverseName: host) }
        let hostsFile = (try? Data(contentsOf: URL(filePath: "/etc/hosts"))) ?? Data()
        if hostNames(of: ip, in: String(decoding: hostsFile, as: UTF8.self)).contains(
            where: matches)
        {
            return true
        }
        if let host = hostName(of: address), matches(host) { return true }
        let resolvesToAddress = names.hosts.contains { host in
            !host.hasPrefix("*") && addresses(of: host).contains { IPAddress($0) == ip }
        }
        return resolvesToAddress || pointerRecords(of: ip).contains(where: matches)
    }

    /// Returns whether the certificate covers a reverse DNS name. As in etcd, a wildcard matches
    /// any number of labels.
    static func covers(_ names: CertificateNames, reverseName: String) -> Bool {
        let host = (reverseName.last == "." ? reverseName.dropLast() : reverseName[...])
            .lowercased()
        return names.hosts.contains { pattern in
            if CertificateNames.matches(pattern, host) { return true }
            return pattern.hasPrefix("*.") && host.hasSuffix(pattern.dropFirst().lowercased())
        }
    }

    /// Returns all names and aliases of an address in a hosts file.
    static func hostNames(of address: IPAddress, in hostsFile: String) -> [String] {
        hostsFile.split(whereSeparator: \.isNewline).flatMap { line -> [String] in
            let words = line.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace)
            guard let first = words.first, IPAddress(String(first)) == address else { return [] }
            return words.dropFirst().map(String.init)
        }
    }

    /// The DNS name that holds an address's PTR records.
    static func reverseZoneName(of address: IPAddress) -> String {
        let bytes = address.bytes.reversed()
        guard bytes.count == 16 else { return bytes.map { "\($0)." }.joined() + "in-addr.arpa" }
        return bytes.map { "\(String($0 & 15, radix: 16)).\(String($0 >> 4, radix: 16))." }.joined()
            + "ip6.arpa"
    }

    private static let maxReverseNameBytes = 64 << 10

    private static func pointerRecords(of address: IPAddress) -> [String] {
        var names = [CChar](repeating: 0, count: maxReverseNameBytes)
        let count = martlet_lookup_ptr(reverseZoneName(of: address), &names, names.count)
        return names[..<count].map { UInt8(truncatingIfNeeded: $0) }.split(separator: 0)
            .map { String(decoding: $0, as: UTF8.self) }
    }

    private static func hostName(of address: SocketAddress) -> String? {
        var name = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        let code = address.withSockAddr { address, count in
            getnameinfo(
                address, socklen_t(count), &name, socklen_t(name.count), nil, 0, NI_NAMEREQD)
        }
        return code == 0
            ? String(
                decoding: name.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) },
                as: UTF8.self)
            : nil
    }

    private static func addresses(of host: String) -> [String] {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var first: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, &hints, &first) == 0 else { return [] }
        defer { freeaddrinfo(first) }
        var found: [String] = []
        var next = first
        while let info = next {
            var name = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            let code = getnameinfo(
                info.pointee.ai_addr, info.pointee.ai_addrlen, &name, socklen_t(name.count), nil, 0,
                NI_NUMERICHOST)
            if code == 0 {
                found.append(
                    String(
                        decoding: name.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) },
                        as: UTF8.self))
            }
            next = info.pointee.ai_next
        }
        return found
    }
}
