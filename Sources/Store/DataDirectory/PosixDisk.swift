import CMartletAsyncIO
import MartletDurableLog

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

/// A `Disk` that accesses one data directory through POSIX system calls. Each thread has its own
/// value, and each value caches its own file descriptors.
package struct PosixDisk: Disk {
    /// The buffer alignment for direct I/O, sufficient for every device.
    package static let directAlignment = 4_096
    /// The number of cached descriptors. Few are enough, because the log stays in one segment for a
    /// long time.
    private static let maxOpenFiles = 4
    /// The step size in which a bulk disk truncates a file before removing it.
    private static let truncationStepBytes = 8 << 20

    /// The path of the data directory.
    package let directory: String
    private let isBulk: Bool
    private var bypassesCache: Bool
    private let isReadOnly: Bool
    private var open: [(file: String, descriptor: Int32)] = []

    /// Creates a disk for the files in `directory`.
    ///
    /// - Parameters:
    ///   - isBulk: Whether to throttle large work to a quarter of the disk's time, by sleeping
    ///     after each sync and removing files in steps. Next to a thread that syncs continuously,
    ///     the slowest of 2,000 small syncs took 54–79 ms; next to a throttled one, 4–15 ms.
    ///   - bypassesCache: Whether to use direct I/O, which allows only whole-sector writes. Falls
    ///     back to the page cache if the file system has none.
    ///   - isReadOnly: Whether to open files read-only, so that no write access is needed.
    package init(
        directory: String, isBulk: Bool = false, bypassesCache: Bool = false,
        isReadOnly: Bool = false
    ) {
        self.directory = directory
        self.isReadOnly = isReadOnly
        self.isBulk = isBulk
        self.bypassesCache = bypassesCache
    }

    private func path(_ file: String) -> String { directory + "/" + file }

    private func failure(_ call: String, _ file: String, _ code: Int32 = errno) -> DiskError {
        DiskError(call: call, path: path(file), code: code)
    }

    private mutating func descriptor(_ file: String, creating: Bool) throws(DiskError) -> Int32 {
        if let position = open.firstIndex(where: { $0.file == file }) {
            return open[position].descriptor
        }
        let access = isReadOnly ? O_RDONLY : O_RDWR
        let flags = access | O_CLOEXEC | (creating ? O_CREAT : 0)
        let direct = bypassesCache ? martlet_open_directly : 0
        var descriptor = uninterrupted { Glibc.open(path(file), flags | direct, 0o600) }
        if descriptor < 0, errno == EINVAL, bypassesCache {
            bypassesCache = false
            descriptor = uninterrupted { Glibc.open(path(file), flags, 0o600) }
        }
        guard descriptor >= 0 else { throw failure("open", file) }
        if open.count >= Self.maxOpenFiles { close(open.removeFirst().descriptor) }
        open.append((file, descriptor))
        return descriptor
    }

    /// Only a write at the start creates a file. If another process has deleted it since, a later
    /// write would otherwise create one with zeroes in place of the earlier bytes.
    private mutating func descriptor(_ file: String, writingAt offset: Int) throws(DiskError)
        -> Int32
    {
        try descriptor(file, creating: offset == 0)
    }

    private mutating func closeDescriptor(_ file: String) {
        open.removeAll { item in
            guard item.file == file else { return false }
            close(item.descriptor)
            return true
        }
    }

    /// Closes the cached descriptors. The value remains usable.
    package mutating func closeAll() {
        for item in open { close(item.descriptor) }
        open.removeAll()
    }

    package mutating func list() throws(DiskError) -> [String] {
        guard let stream = opendir(directory) else { throw failure("list", "") }
        defer { closedir(stream) }
        var names: [String] = []
        // Only `errno` distinguishes an error from the end, and a partial list could omit a
        // segment.
        errno = 0
        while let entry = readdir(stream) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) { pointer in
                // The kernel terminates the name with a NUL within the field.
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != ".." { names.append(name) }
            errno = 0
        }
        guard errno == 0 else { throw failure("list", "") }
        return names.sorted()
    }

    package mutating func byteCount(of file: String) throws(DiskError) -> Int? {
        var status = stat()
        guard stat(path(file), &status) == 0 else {
            if errno == ENOENT { return nil }
            throw failure("stat", file)
        }
        return Int(status.st_size)
    }

    package mutating func read(_ file: String, offset: Int, byteCount: Int) throws(DiskError)
        -> [UInt8]
    {
        let descriptor = try descriptor(file, creating: false)
        if bypassesCache { return try readDirectly(offset..<offset + byteCount, descriptor, file) }
        var outcome = ReadOutcome.whole
        let bytes = [UInt8](unsafeUninitializedCapacity: byteCount) { buffer, count in
            outcome = Self.fill(UnsafeMutableRawBufferPointer(buffer), from: descriptor, at: offset)
            if case .whole = outcome { count = byteCount }
        }
        try check(outcome, of: file)
        return bytes
    }

    package mutating func read(
        _ file: String, offset: Int, byteCount: Int, into bytes: inout [UInt8]
    ) throws(DiskError) {
        let descriptor = try descriptor(file, creating: false)
        if bytes.count != byteCount { bytes = [UInt8](repeating: 0, count: byteCount) }
        let outcome = bytes.withUnsafeMutableBytes { buffer in
            Self.fill(buffer, from: descriptor, at: offset)
        }
        try check(outcome, of: file)
    }

    /// Reads the aligned blocks that contain a range. The file may end within the last of them.
    private func readDirectly(_ range: Range<Int>, _ descriptor: Int32, _ file: String)
        throws(DiskError) -> [UInt8]
    {
        let block: Int = Self.directAlignment
        let start: Int = range.lowerBound / block * block
        let needed: Int = range.upperBound - start
        let aligned = UnsafeMutableRawBufferPointer.allocate(
            byteCount: (needed + block - 1) / block * block, alignment: block)
        defer { aligned.deallocate() }
        try check(Self.fill(aligned, from: descriptor, at: start, atLeast: needed), of: file)
        return [UInt8](aligned[range.lowerBound - start..<needed])
    }

    private enum ReadOutcome {
        case whole
        case ended(at: Int)
        case failed(Int32)
    }

    private static func fill(
        _ buffer: UnsafeMutableRawBufferPointer, from descriptor: Int32, at offset: Int,
        atLeast needed: Int? = nil
    ) -> ReadOutcome {
        var count = 0
        // The kernel writes at most `buffer.count - count` bytes, and a non-empty buffer has a base
        // address.
        while count < needed ?? buffer.count {
            let result = pread(
                descriptor, buffer.baseAddress! + count, buffer.count - count, offset + count)
            if result < 0, errno == EINTR { continue }
            if result < 0 { return .failed(errno) }
            if result == 0 { return .ended(at: offset + count) }
            count += result
        }
        return .whole
    }

    private func check(_ outcome: ReadOutcome, of file: String) throws(DiskError) {
        switch outcome {
        case .whole: break
        case .ended(let position):
            throw DiskError(
                kind: .tooShort, call: "read", file: path(file),
                reason: "the file ends at byte \(position)")
        case .failed(let code): throw failure("read", file, code)
        }
    }

    package mutating func create(_ file: String, byteCount: Int) throws(DiskError) {
        let descriptor = try descriptor(file, creating: true)
        // A file of the right size, left from before a restart, is overwritten in place, because on
        // a full disk another writer could take its space. Any other file is truncated rather than
        // removed, because removing it could leave a gap in the segment numbers.
        if try self.byteCount(of: file) != byteCount {
            try truncate(descriptor, to: 0, file)
            try checkFreeSpace(for: byteCount, on: descriptor, file)
        }
        do throws(DiskError) {
            try writeZeroes(byteCount, to: descriptor, file)
        } catch {
            // Release the partial file, which would otherwise occupy the last free space.
            if error.kind == .noSpace { try truncate(descriptor, to: 0, file) }
            throw error
        }
        // The log uses direct writes, each of which would first have to evict the cached page.
        posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED)
    }

    package mutating func allocate(_ file: String, byteCount: Int) throws(DiskError) {
        // Allocating would keep the contents of a file that is left from before a restart.
        guard try self.byteCount(of: file) == nil else {
            return try create(file, byteCount: byteCount)
        }
        let descriptor = try descriptor(file, creating: true)
        try checkFreeSpace(for: byteCount, on: descriptor, file)
        guard posix_fallocate(descriptor, 0, off_t(byteCount)) == 0 else {
            // Writing either succeeds where allocating is unsupported, or reports the cause.
            return try create(file, byteCount: byteCount)
        }
        guard uninterrupted({ fsync(descriptor) }) == 0 else { throw failure("sync", file) }
    }

    /// Fails early if the disk has too little free space. The attempt itself would fill the disk
    /// for all other writers while it lasts.
    private func checkFreeSpace(
        for byteCount: Int, on descriptor: Int32, _ file: String
    ) throws(DiskError) {
        var system = statvfs()
        guard fstatvfs(descriptor, &system) == 0, system.f_blocks > 0 else { return }
        // Some free blocks may be reserved for the superuser.
        let blocks = geteuid() == 0 ? system.f_bfree : system.f_bavail
        guard Int(clamping: blocks) < byteCount / Int(system.f_frsize) else { return }
        throw failure("create", file, ENOSPC)
    }

    private func truncate(
        _ descriptor: Int32, to byteCount: Int, _ file: String
    ) throws(DiskError) {
        guard uninterrupted({ ftruncate(descriptor, off_t(byteCount)) }) == 0 else {
            throw failure("truncate", file)
        }
    }

    private func writeZeroes(
        _ byteCount: Int, to descriptor: Int32, _ file: String
    ) throws(DiskError) {
        // Writing zeroes, instead of only reserving the space, makes later syncs cheaper: they need
        // not allocate blocks or mark them as written.
        let zeroes = UnsafeMutableRawBufferPointer.allocate(
            byteCount: min(byteCount, 1 << 20), alignment: Self.directAlignment)
        defer { zeroes.deallocate() }
        zeroes.initializeMemory(as: UInt8.self, repeating: 0)
        // Direct writes avoid filling the page cache with zeroes.
        let flags = fcntl(descriptor, F_GETFL)
        _ = fcntl(descriptor, F_SETFL, flags | martlet_open_directly)
        defer { _ = fcntl(descriptor, F_SETFL, flags) }
        var offset = 0
        repeat {
            let piece = UnsafeRawBufferPointer(rebasing: zeroes.prefix(byteCount - offset))
            var code = Self.writeAll(descriptor, at: offset, piece)
            if code == EINVAL {
                // The file system does not support direct writes, or not of this size.
                _ = fcntl(descriptor, F_SETFL, flags & ~martlet_open_directly)
                code = Self.writeAll(descriptor, at: offset, piece)
            }
            try check(write: code, file)
            // Sync in pieces, because a log batch may be waiting. With whole segments, one in 1,000
            // concurrent 512-byte syncs took 10 ms; with pieces it takes 4 ms, and a segment takes
            // 21 ms instead of 15. The last sync includes the file's metadata.
            offset += piece.count
            let sync = offset < byteCount ? fdatasync : fsync
            guard uninterrupted({ sync(descriptor) }) == 0 else { throw failure("sync", file) }
        } while offset < byteCount
    }

    package mutating func write(_ file: String, offset: Int, bytes: [UInt8]) throws(DiskError) {
        if bypassesCache { return try writeDirectly(file, offset: offset, bytes) }
        let descriptor = try descriptor(file, writingAt: offset)
        let code = bytes.withUnsafeBytes { Self.writeAll(descriptor, at: offset, $0) }
        try check(write: code, file)
    }

    /// Writes with direct I/O, or through the page cache if the file system or device rejects that.
    private mutating func writeDirectly(
        _ file: String, offset: Int, _ bytes: [UInt8]
    ) throws(DiskError) {
        let descriptor = try descriptor(file, writingAt: offset)
        let aligned = UnsafeMutableRawBufferPointer.allocate(
            byteCount: bytes.count, alignment: Self.directAlignment)
        defer { aligned.deallocate() }
        aligned.copyBytes(from: bytes)
        let code = Self.writeAll(descriptor, at: offset, UnsafeRawBufferPointer(aligned))
        guard code == EINVAL else { return try check(write: code, file) }
        // A segment's first batch follows a header of 512 bytes, so a device with larger sectors
        // rejects it.
        let flags = fcntl(descriptor, F_GETFL)
        _ = fcntl(descriptor, F_SETFL, flags & ~martlet_open_directly)
        defer { _ = fcntl(descriptor, F_SETFL, flags) }
        try check(
            write: Self.writeAll(descriptor, at: offset, UnsafeRawBufferPointer(aligned)), file)
    }

    private func check(write code: Int32, _ file: String) throws(DiskError) {
        if code != 0 { throw failure("write", file, code) }
    }

    /// Opens a file for direct writes that are durable when they complete, or returns nil if that is
    /// not possible. The caller owns the descriptor.
    ///
    /// A sync flag on the write itself is not enough, because gVisor ignores it.
    package func openForDurableWrites(_ file: String) -> Int32? {
        let flags: Int32 = O_RDWR | O_CLOEXEC | O_DSYNC | martlet_open_directly
        let descriptor: Int32 = uninterrupted { Glibc.open(path(file), flags) }
        return descriptor >= 0 ? descriptor : nil
    }

    /// Returns 0 or an `errno` value.
    private static func writeAll(
        _ descriptor: Int32, at offset: Int, _ bytes: UnsafeRawBufferPointer
    ) -> Int32 {
        var written = 0
        while written < bytes.count {
            // The kernel reads at most `bytes.count - written` bytes, and a non-empty buffer has a
            // base address.
            let result = pwrite(
                descriptor, bytes.baseAddress! + written, bytes.count - written, offset + written)
            if result < 0, errno == EINTR { continue }
            guard result >= 0 else { return errno }
            written += result
        }
        return 0
    }

    package mutating func sync(_ file: String) throws(DiskError) {
        let descriptor = try descriptor(file, creating: false)
        let start = isBulk ? ContinuousClock.now : nil
        // Never retry a failed sync: the kernel may have dropped the dirty pages.
        guard uninterrupted({ fdatasync(descriptor) }) == 0 else { throw failure("sync", file) }
        if let start { throttle(after: ContinuousClock.now - start) }
    }

    /// Sleeps three times as long as the disk was busy. The cap avoids a long sleep after a stall.
    private func throttle(after busy: Duration) {
        let microseconds = min(busy * 3, .milliseconds(200)) / .microseconds(1)
        usleep(UInt32(microseconds))
    }

    package mutating func rename(_ file: String, to name: String) throws(DiskError) {
        closeDescriptor(file)
        closeDescriptor(name)
        guard Glibc.rename(path(file), path(name)) == 0 else { throw failure("rename", file) }
    }

    package mutating func remove(_ file: String) throws(DiskError) {
        closeDescriptor(file)
        let name = isBulk ? try shrink(file) : file
        if unlink(path(name)) != 0, errno != ENOENT { throw failure("remove", name) }
    }

    /// Truncates a large file in steps, and returns the name under which it must then be removed.
    /// On a file system mounted with `discard`, removing a 200 MB snapshot at once delayed the
    /// log's syncs by 27–44 ms.
    private mutating func shrink(_ file: String) throws(DiskError) -> String {
        guard var size = try byteCount(of: file), size > Self.truncationStepBytes else {
            return file
        }
        // A partial file must never be visible under the original name. Startup removes `.tmp`
        // files.
        let temporary = file + ".tmp"
        try rename(file, to: temporary)
        try syncDirectory()
        while size > Self.truncationStepBytes {
            size -= Self.truncationStepBytes
            let descriptor = try descriptor(temporary, creating: false)
            try truncate(descriptor, to: size, temporary)
            try sync(temporary)
        }
        closeDescriptor(temporary)
        return temporary
    }

    package mutating func syncDirectory() throws(DiskError) { try syncEntries(in: ".") }

    /// Makes the directory's entry in its parent durable. Does nothing if this process lacks
    /// permission to read the parent.
    package func syncParentDirectory() throws(DiskError) {
        do throws(DiskError) {
            try syncEntries(in: "..")
        } catch {
            guard error.kind == .system(EACCES) else { throw error }
        }
    }

    private func syncEntries(in place: String) throws(DiskError) {
        let descriptor = uninterrupted {
            Glibc.open(path(place), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        }
        guard descriptor >= 0 else { throw failure("open", place) }
        defer { close(descriptor) }
        guard uninterrupted({ fsync(descriptor) }) == 0 else { throw failure("sync", place) }
    }
}

extension DiskError {
    /// Creates an error from a system call's `errno`.
    package init(call: String, path: String, code: Int32) {
        let kind: Kind =
            switch code {
            case ENOENT: .missing
            case ENOSPC, EDQUOT: .noSpace
            default: .system(code)
            }
        self.init(kind: kind, call: call, file: path, reason: String(cString: strerror(code)))
    }
}
