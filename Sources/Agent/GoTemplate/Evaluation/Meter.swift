/// The resource limits of one rendering, so that no template or data can hang the caller or exhaust
/// its memory.
public struct RenderLimits: Sendable {
    /// The maximum size of the output.
    public var outputBytes = 64 << 20
    /// The maximum size of an intermediate string.
    public var textBytes = 16 << 20
    /// The maximum number of statements, calls and loop iterations. Every 64 bytes that a call
    /// reads or produces cost a step too. The default takes a few seconds.
    public var steps = 10_000_000
    /// The maximum nesting of blocks, parentheses and templates. Each level uses stack space.
    public var depth = 200

    /// Creates the default limits.
    public init() {}
}

/// Tracks the resources that one rendering has used.
public final class Meter {
    /// The limits that it enforces.
    public let limits: RenderLimits
    /// The number of steps used so far.
    public private(set) var steps = 0

    /// The maximum nesting of lists and maps. Traversing or freeing them uses stack space for each
    /// level.
    public static let maxValueDepth = 200
    /// The number of bytes that cost one step.
    package static let bytesPerStep = 64

    /// Creates a meter with no steps used.
    public init(_ limits: RenderLimits = RenderLimits()) { self.limits = limits }

    /// Charges steps.
    ///
    /// - Throws: a failure if that exceeds the limit.
    public func spend(_ count: Int) throws(Failure) {
        guard count <= limits.steps - steps else {
            steps = limits.steps
            throw Failure(
                "rendering takes more than \(public: limits.steps) steps; make its loops shorter",
                isLimit: true)
        }
        steps += count
    }

    /// Charges for the size of a function's argument or result.
    package func spend(on value: Value) throws(Failure) {
        let size = value.size
        if size >= Self.bytesPerStep { try spend(size / Self.bytesPerStep) }
    }

    /// Rejects a value that is too large or too deeply nested.
    package func check(_ value: Value) throws(Failure) {
        if case .text(let text) = value { try check(byteCount: text.count) }
        guard value.depth <= Self.maxValueDepth else { throw Self.tooDeep }
    }

    /// Rejects a string size above the limit, before it exhausts memory.
    package func check(byteCount: Int) throws(Failure) {
        guard byteCount <= limits.textBytes else {
            throw Failure(
                "the string is longer than \(public: limits.textBytes) bytes; build a shorter one",
                isLimit: true)
        }
    }

    /// The failure for a value that is nested deeper than `maxValueDepth`.
    package static let tooDeep = Failure(
        "lists and maps are nested more than \(public: maxValueDepth) levels deep; use fewer levels",
        isLimit: true)
}
