import Glibc
import MartletDurableLog

/// A read-only `Disk`, for running recovery code that cleans up on a directory that must not
/// change. Removing a file only hides it from this value, and all writes fail.
package struct ReadOnlyDisk: Disk {
    private var disk: PosixDisk
    private var hidden: Set<String> = []

    /// Creates a read-only view of a directory.
    package init(directory: String) {
        disk = PosixDisk(directory: directory, isReadOnly: true)
    }

    /// Closes the cached descriptors.
    package mutating func closeAll() { disk.closeAll() }

    package mutating func list() throws(DiskError) -> [String] {
        try disk.list().filter { !hidden.contains($0) }
    }

    package mutating func byteCount(of file: String) throws(DiskError) -> Int? {
        hidden.contains(file) ? nil : try disk.byteCount(of: file)
    }

    package mutating func read(
        _ file: String, offset: Int, byteCount: Int
    ) throws(DiskError) -> [UInt8] {
        try disk.read(file, offset: offset, byteCount: byteCount)
    }

    package mutating func read(
        _ file: String, offset: Int, byteCount: Int, into buffer: inout [UInt8]
    ) throws(DiskError) {
        try disk.read(file, offset: offset, byteCount: byteCount, into: &buffer)
    }

    package mutating func remove(_ file: String) { hidden.insert(file) }

    package mutating func syncDirectory() {}

    package mutating func create(_ file: String, byteCount: Int) throws(DiskError) {
        throw readOnlyError("create", file)
    }

    package mutating func write(_ file: String, offset: Int, bytes: [UInt8]) throws(DiskError) {
        throw readOnlyError("write", file)
    }

    package mutating func sync(_ file: String) throws(DiskError) {
        throw readOnlyError("sync", file)
    }

    package mutating func rename(_ file: String, to name: String) throws(DiskError) {
        throw readOnlyError("rename", file)
    }

    private func readOnlyError(_ call: String, _ file: String) -> DiskError {
        DiskError(call: call, path: disk.directory + "/" + file, code: EROFS)
    }
}
