import FoundationEssentials

/// A template's source, or a file that it reads.
struct TemplateInputFile {
    /// Nil if it is missing or unreadable.
    let bytes: [UInt8]?
    /// Where the path led at that time, for `sandbox_path`.
    let target: String?

    init(_ path: String) {
        target = PathName.real(path)
        bytes = (try? Data(contentsOf: URL(filePath: path))).map { Array($0) }
    }
}

extension SettledFiles<TemplateInputFile> {
    convenience init(_ times: SettlingTimes) { self.init(times, read: TemplateInputFile.init) }
}
