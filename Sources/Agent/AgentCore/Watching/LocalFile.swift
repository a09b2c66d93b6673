import MartletFileAccess

/// A definition, a template's source, or a file that a template reads.
struct LocalFile: Sendable {
    /// Handwritten definitions are never larger.
    private static let maxDefinitionBytes: Int = 1 << 20
    private static let maxBytes: Int = 1 << 30

    let contents: DefinitionDirectory.Contents
    /// Where the path led at that time, for `sandbox_path`.
    let target: String?

    /// Nil if it is missing or unreadable.
    var bytes: [UInt8]? { try? contents.get() }

    init(_ input: LocalInput) {
        let limit: Int = input.isDefinition ? Self.maxDefinitionBytes : Self.maxBytes
        target = PathName.real(input.path)
        do {
            contents = .success(try FileBytes.read(input.path, maxBytes: limit))
        } catch {
            let cause: String =
                error.isTooLarge
                ? "is larger than \(limit) bytes" : "cannot be read: \(error.reason)"
            contents = .failure(DefinitionError(file: input.path, cause: "the file \(cause)"))
        }
    }
}
