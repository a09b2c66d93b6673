import Glibc
import MartletDurableLog

/// The kind of data in a directory, determined without changing it.
package enum DirectoryContent: Equatable, Sendable {
    /// The directory does not exist.
    case missing
    /// The directory has no member's data, but may have other files.
    case unused(fileCount: Int)
    /// The directory has a member's identity file, or data that has lost it.
    case member
    /// The directory has the data of an etcd member.
    case etcd

    /// Inspects the directory at this path.
    package init(_ path: String) {
        func exists(_ name: String) -> Bool { access("\(path)/\(name)", F_OK) == 0 }
        guard access(path, F_OK) == 0 else {
            self = .missing
            return
        }
        if exists("identity") || Self.hasData(path) {
            self = .member
        } else if exists("member/wal") || exists("member/snap/db") {
            self = .etcd
        } else {
            self = .unused(fileCount: Self.names(in: path).count)
        }
    }

    private static func hasData(_ path: String) -> Bool {
        var disk = ReadOnlyDisk(directory: path)
        defer { disk.closeAll() }
        do throws(LogError) {
            try LogRecovery.checkUnused(&disk)
        } catch {
            if case .missing = error { return true }
        }
        return false
    }

    private static func names(in path: String) -> [String] {
        guard let stream = opendir(path) else { return [] }
        defer { closedir(stream) }
        var names: [String] = []
        while let entry = readdir(stream) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) { pointer in
                // The kernel terminates the name with a NUL within the field.
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            // Ignore the files that an aborted start leaves behind.
            if ![".", "..", "lock", "applying"].contains(name) { names.append(name) }
        }
        return names
    }
}
