import FoundationEssentials
import MartletFileAccess

/// A directory of definition files.
package struct DefinitionDirectory: Hashable, Sendable {
    /// A file's contents, or the error that prevented reading it.
    package typealias Contents = Result<[UInt8], DefinitionError>

    /// The result of one scan.
    struct Listing {
        var files: Set<String> = []
        /// Entries that are not read, with the reason.
        var skipped: [String: DefinitionError] = [:]
    }

    /// Limits the nesting of subdirectories, which also ends symlink cycles.
    private static let maxDepth: Int = 8
    /// Templates, documentation and editors' backups, which are never definitions.
    private static let ignoredSuffixes: [String] = [
        ".ctmpl", ".tmpl", ".bak", ".md", ".sh", ".py", "~",
    ]

    let path: String
    let extensions: [String]
    /// Whether it was named on the command line. It must then exist and can be a single file, and
    /// its subdirectories are read, as in confd and consul-template.
    let isExplicit: Bool

    package init(_ path: String, extensions: [String], isExplicit: Bool = false) {
        self.path = PathName.clean(path)
        self.extensions = extensions
        self.isExplicit = isExplicit
    }

    /// Lists the files; names that begin with a dot are left out.
    ///
    /// - Parameter visit: called with each directory before it is read.
    func scan(visit: (String) -> Void) throws(DefinitionError) -> Listing {
        var listing = Listing()
        if isExplicit, FileStamp(path) != .missing {
            visit(PathName.clean(PathName.directory(of: path)))
            listing.files.insert(path)
        } else {
            try scan(path, depth: 0, into: &listing, visit)
        }
        return listing
    }

    private func scan(
        _ directory: String, depth: Int, into listing: inout Listing, _ visit: (String) -> Void
    ) throws(DefinitionError) {
        visit(directory)
        for name in try names(in: directory, isRequired: isExplicit && depth == 0) {
            let entry = directory == "/" ? "/\(name)" : "\(directory)/\(name)"
            let isDefinition = extensions.contains(where: name.hasSuffix)
            func skip(_ cause: String, _ remedy: String) {
                listing.skipped[entry] = .warning(file: entry, cause: cause, remedy: remedy)
            }
            if FileStamp(entry) != .missing {
                if isDefinition {
                    listing.files.insert(entry)
                } else if !Self.ignoredSuffixes.contains(where: name.hasSuffix) {
                    skip(
                        "the file is not read",
                        "a definition's name must end in \(extensions.joined(separator: ", "))")
                }
            } else if let children = try? FileManager.default.contentsOfDirectory(atPath: entry) {
                if isExplicit, depth < Self.maxDepth {
                    try scan(entry, depth: depth + 1, into: &listing, visit)
                } else if !children.allSatisfy({
                    Self.ignoredSuffixes.contains(where: $0.hasSuffix)
                }) {
                    skip("the subdirectory is not read", "move its definitions to \(path)")
                }
            } else {
                skip(
                    "this is neither a regular file nor a readable directory",
                    "check the link's target and the permissions")
            }
        }
    }

    private func names(in directory: String, isRequired: Bool) throws(DefinitionError) -> [String] {
        do {
            return try FileManager.default.contentsOfDirectory(atPath: directory).filter {
                !$0.hasPrefix(".")
            }
        } catch let error as CocoaError where error.code == .fileReadNoSuchFile {
            // An optional directory can be created later.
            guard isRequired else { return [] }
            throw DefinitionError(
                file: directory, cause: "the directory does not exist",
                remedy: "correct the path, or create it")
        } catch {
            throw DefinitionError(file: directory, cause: "cannot read the directory: \(error)")
        }
    }
}
