import CMartletJemalloc

/// Identifies this process's `malloc` implementation. `CJemalloc` holds its settings.
enum Allocator {
    /// The allocator's name for the log, so that an operator who preloads another one can confirm
    /// it.
    static var description: String {
        martlet_jemalloc_version().map { "jemalloc \(String(cString: $0).prefix { $0 != "-" })" }
            ?? "not jemalloc"
    }
}
