#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// The name of this machine, or of its container.
package enum HostName {
    package static var current: String {
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, name.count - 1) == 0 else { return "" }
        return String(
            decoding: name.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }
}
