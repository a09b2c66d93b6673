import MartletSettings

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// New files for a check of kvctl or the agent, in a private directory where no program that watches
/// its own finds them.
///
/// The copy has the original's whole path within that directory, and everything else along that path
/// is a link to the real entry. A parser therefore finds the usual extension, and whatever the file
/// includes by a relative path, such as nginx's `mime.types`.
package struct StagedCopy {
    package struct Failure: Error, CustomStringConvertible {
        let causes: [FileError]

        package var description: String {
            "there is no place for the copy at \(PathPlaceholder.staged) ("
                + causes.map(\.description).joined(separator: "; ")
                + "); set TMPDIR to a writable directory"
        }
    }

    /// The copy of the file or directory.
    package let path: String
    private let root: String

    /// `/dev/shm` keeps secrets off the disk, and is writable in a read-only container too.
    private static var places: [String] {
        [getenv("TMPDIR").map { String(rawCString: $0) } ?? "", "/dev/shm", "/tmp"].filter {
            $0.hasPrefix("/")
        }
    }

    /// Stages a file.
    package init(of original: String, content: [UInt8]) throws(Failure) {
        try self.init(of: original) { path throws(FileError) in try Self.createFile(path, content) }
    }

    /// Stages a directory. All paths are relative to it, and each directory follows its parent.
    package init(of original: String, directories: [[UInt8]], files: [[UInt8]: [UInt8]])
        throws(Failure)
    {
        try self.init(of: original) { path throws(FileError) in
            try Self.makeDirectory(path)
            for name in directories { try Self.makeDirectory(path + "/" + String(rawBytes: name)) }
            for (name, content) in files {
                try Self.createFile(path + "/" + String(rawBytes: name), content)
            }
        }
    }

    private init(of original: String, create: (String) throws(FileError) -> Void) throws(Failure) {
        let url: URL = URL(filePath: original).standardizedFileURL
        // `..` leads to the parent of a link's target.
        let directory: URL = url.deletingLastPathComponent().resolvingSymlinksInPath()
        let parts: [String] = directory.pathComponents.dropFirst() + [url.lastPathComponent]
        var causes: [FileError] = []
        for place in Self.places {
            let root: String =
                "\(place)/martlet-check-\(String(UInt64.random(in: 0 ... .max), radix: 16))"
            guard mkdir(root.cPath, 0o700) == 0 else {
                causes.append(FileError(.write, place))
                continue
            }
            do throws(FileError) {
                let path: String = try Self.mirror(parts, in: root)
                try create(path)
                self.path = path
                self.root = root
                return
            } catch {
                causes.append(error)
                try? FileManager.default.removeItem(atPath: root)
            }
        }
        throw Failure(causes: causes)
    }

    /// Removes the copy and the links, without following them.
    package func remove() { try? FileManager.default.removeItem(atPath: root) }

    /// Recreates the directories above the path that has these parts. Returns its place among them.
    private static func mirror(_ parts: [String], in root: String) throws(FileError) -> String {
        var real: String = ""
        for part in parts {
            if !real.isEmpty { try makeDirectory(root + real) }
            // A directory that is missing or unreadable has nothing to include.
            let names: [String]? = try? FileManager.default.contentsOfDirectory(atPath: real + "/")
            for neighbor in (names ?? []).filter({ $0 != part }).map({ "\(real)/\($0)" }) {
                guard symlink(neighbor.cPath, (root + neighbor).cPath) == 0 || errno == EEXIST
                else { throw FileError(.write, root + neighbor) }
            }
            real += "/" + part
        }
        return root + real
    }

    private static func makeDirectory(_ path: String) throws(FileError) {
        guard mkdir(path.cPath, 0o700) == 0 else { throw FileError(.write, path) }
    }

    private static func createFile(_ path: String, _ content: [UInt8]) throws(FileError) {
        let descriptor: Int32 = open(path.cPath, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o400)
        guard descriptor >= 0 else { throw FileError(.write, path) }
        defer { close(descriptor) }
        try FileBytes.write(content, to: descriptor, name: path)
    }
}
