import Dispatch
import Glibc
import MartletTemplateFunctions
import Synchronization

/// A cache of host name lookups with the system resolver. A lookup can take seconds, so it runs in
/// the background: the first query returns `notYet`, and a callback reports each change.
final class HostAddresses: Sendable {
    private struct Entry {
        /// Nil until the first lookup has finished.
        var addresses: [String]?
        var asked: ContinuousClock.Instant
        var isAsking = true
    }

    /// How long a result is cached.
    private static let lifetime = Duration.seconds(30)

    private let entries = Mutex<[String: Entry]>([:])
    private let changed: @Sendable (_ host: String) -> Void

    /// - Parameter changed: called when a host's addresses have changed.
    init(changed: @escaping @Sendable (_ host: String) -> Void = { _ in }) {
        self.changed = changed
    }

    /// Returns the cached addresses of a host, and starts a lookup if they are missing or stale.
    func addresses(of host: String) -> LookupResult<[String]> {
        let now = ContinuousClock.now
        let (known, asks) = entries.withLock { entries -> ([String]?, Bool) in
            guard let entry = entries[host] else {
                entries[host] = Entry(asked: now)
                return (nil, true)
            }
            let isDue = !entry.isAsking && now - entry.asked > Self.lifetime
            if isDue {
                entries[host]?.isAsking = true
                entries[host]?.asked = now
            }
            return (entry.addresses, isDue)
        }
        if asks { DispatchQueue.global().async { self.record(Self.resolve(host), of: host) } }
        return known.map(LookupResult.known) ?? .notYet
    }

    private func record(_ addresses: [String], of host: String) {
        let isNews = entries.withLock { entries in
            entries[host]?.isAsking = false
            defer { entries[host]?.addresses = addresses }
            return entries[host]?.addresses != addresses
        }
        if isNews { changed(host) }
    }

    /// Resolves a host name; returns an empty list on failure.
    private static func resolve(_ host: String) -> [String] {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var first: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, &hints, &first) == 0 else { return [] }
        defer { freeaddrinfo(first) }
        var found: Set<String> = []
        var next = first
        while let entry = next?.pointee {
            next = entry.ai_next
            var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            let result = getnameinfo(
                entry.ai_addr, entry.ai_addrlen, &text, socklen_t(text.count), nil, 0,
                NI_NUMERICHOST)
            guard result == 0 else { continue }
            let bytes = text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }
            found.insert(String(decoding: bytes, as: UTF8.self))
        }
        return found.sorted()
    }
}
