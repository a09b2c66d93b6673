/// A line of a `.env` file, before its references are replaced.
struct DotenvAssignment: Equatable, Sendable {
    enum Part: Equatable, Sendable {
        case text([UInt8])
        case reference(Reference)
    }

    /// `$NAME`, `${NAME}`, `${NAME-default}` or `${NAME:-default}`.
    struct Reference: Equatable, Sendable {
        let name: [UInt8]
        /// The value if the name is not set; nil if that is an error.
        let fallback: [UInt8]?
        let replacesEmpty: Bool
    }

    let name: [UInt8]
    let parts: [Part]
    /// The 1-based line.
    let line: Int
}
