import MartletGoTemplate

/// An additional file that a template writes with `writeToFile`. The caller installs it.
public struct WrittenFile: Sendable, Equatable {
    /// The destination path.
    public let path: String
    /// The owner's name or UID; empty for the caller's user.
    public let user: String
    /// The group's name or GID; empty for the caller's group.
    public let group: String
    /// The permission bits, as in `chmod`.
    public let mode: UInt32
    /// The bytes to write.
    public let contents: [UInt8]
    /// Whether to append to an existing file.
    public let appends: Bool
}

/// The state that the functions of one rendering share.
final class Session {
    let data: any TemplateData
    let scratch = Scratch()
    private(set) var files: [WrittenFile] = []
    private var fileBytes = 0

    init(_ data: any TemplateData) { self.data = data }

    func write(_ file: WrittenFile, _ meter: Meter) throws(Failure) {
        fileBytes += file.contents.count
        guard fileBytes <= meter.limits.outputBytes else {
            throw Failure(
                "the files from writeToFile are longer than \(public: meter.limits.outputBytes) bytes; write less",
                isLimit: true)
        }
        files.append(file)
    }
}

/// Template functions by name.
typealias FunctionTable = [String: Function]

extension FunctionTable {
    /// Merges tables, whose names must be distinct.
    init(joining tables: [FunctionTable]) {
        self = [:]
        for table in tables {
            merge(table) { _, _ in preconditionFailure("two functions have the same name") }
        }
    }

    /// The same functions with a prefix on each name.
    func withPrefix(_ prefix: String) -> FunctionTable {
        FunctionTable(uniqueKeysWithValues: map { (prefix + $0.key, $0.value) })
    }
}
