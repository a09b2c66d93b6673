/// How completely the definitions have been loaded.
package enum LoadProgress: Comparable, Sendable {
    /// Some directories or key prefixes have not been read yet.
    case partial
    /// A file or directory is unreadable and has no earlier contents, so definitions may be
    /// missing.
    case readable
    /// All definitions are loaded.
    case complete
}
