/// The host and port as they appear in URLs, headers and messages.
package enum Authority {
    /// `host:port`, or only the host, with brackets around an IPv6 address. Member IDs are derived
    /// from this text, so it must not change.
    package static func text(host: String, port: Int?) -> String {
        let name: String = host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]" : host
        return port.map { "\(name):\($0)" } ?? name
    }
}
