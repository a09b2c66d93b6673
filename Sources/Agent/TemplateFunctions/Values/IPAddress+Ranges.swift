import MartletIPAddresses

/// The address ranges that `sockaddr` templates select by.
extension IPAddress {
    /// Whether the address is in a network such as `10.0.0.0/8`.
    func isIn(_ network: String) -> Bool {
        let parts = network.split(separator: "/")
        guard let first = parts.first, let start = IPAddress(strict: String(first)),
            start.isIPv6 == isIPv6
        else { return false }
        let bits = parts.dropFirst().first.flatMap { Int($0) } ?? .max
        return IPNetwork(start, prefixBits: bits).contains(IPNetwork(self))
    }

    func isIn(_ networks: [String]) -> Bool { networks.contains(where: isIn) }

    /// Private and special-purpose networks, by the number of the RFC that defines them.
    static let rfcNetworks: [String: [String]] = [
        "1918": ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"],
        "3927": ["169.254.0.0/16"],
        "4193": ["fc00::/7"],
        "6598": ["100.64.0.0/10"],
        "6890": [
            "0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16",
            "172.16.0.0/12", "192.0.0.0/24", "192.0.2.0/24", "192.88.99.0/24", "192.168.0.0/16",
            "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "240.0.0.0/4", "::1/128",
            "::/128",
            "64:ff9b::/96", "::ffff:0:0/96", "100::/64", "2001::/16", "2002::/16", "fc00::/7",
            "fe80::/10",
        ],
    ]

    /// Networks whose addresses are not forwardable.
    static let unreachable = [
        "0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "192.0.0.0/24", "192.0.2.0/24",
        "198.51.100.0/24", "203.0.113.0/24", "240.0.0.0/4", "::1/128", "::/128", "::ffff:0:0/96",
        "2001::/23", "2001:db8::/32", "fe80::/10",
    ]
}
