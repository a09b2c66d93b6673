/// The limits on validation rules and on validation, so that no value or schema can stall a member.
///
/// Work is measured in steps instead of time, so a value gets the same result on every machine.
public enum ValidationLimits {
    /// The maximum size of a rule, in bytes.
    public static let ruleBytes = 256 << 10
    /// The maximum size of a validated value, in bytes. Parsing time grows with the size.
    public static let valueBytes = 4 << 20
    /// The maximum nesting of objects and arrays, in values and in schemas.
    public static let valueDepth = 100
    /// The maximum nesting of schemas during validation. Each level uses stack space.
    public static let schemaDepth = 400
    /// The maximum number of steps in one validation. A step is a property, an element, a keyword,
    /// or a few dozen instructions of a pattern.
    public static let steps = 1_000_000
    /// The maximum size of a number, boolean, duration or URL, in bytes.
    public static let scalarBytes = 8_192
    /// The maximum number of instructions across a rule's compiled patterns, which bounds their
    /// memory.
    public static let patternInstructions = 100_000
    /// The maximum number of nodes in a value that is read into a tree, which bounds its memory.
    static let nodes: Int = 200_000
    /// The maximum size of a YAML value with its aliases expanded, in bytes.
    static let expandedBytes: Int = 3 * valueBytes
    /// The maximum number of distinct unknown keywords in a schema.
    static let unknownKeywords: Int = 500
    /// The maximum length of a base URI, in bytes.
    static let uriBytes: Int = 2_048
}
