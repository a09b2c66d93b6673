import CMartletJemalloc

/// Identifies this process's `malloc` implementation. `CJemalloc` holds its settings.
enum Allocator {
    /// The allocator's name for the log, so that an operator who preloads another one can confirm
    /// it.
    static var description: String {
        martlet_jemalloc_version().map { "jemalloc \(String(cString: $0).prefix { $0 != "-" })" }
            ?? "not jemalloc"
    }

    /// Gives the system the pages that have been unused for some seconds. jemalloc does that only
    /// while the process allocates, so an idle member would keep them.
    static func releaseUnusedPages() { martlet_jemalloc_decay() }
}
