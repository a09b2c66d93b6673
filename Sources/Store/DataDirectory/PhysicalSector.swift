import Glibc

/// The unit that a device writes, and that a power failure can therefore damage as a whole.
package enum PhysicalSector {
    /// The size for a file system without one device, such as btrfs, ZFS or an overlay.
    private static let assumedByteCount: Int = 4_096
    private static let byteCounts: ClosedRange<Int> = 512...65_536

    /// Returns the size that the device of a directory reports.
    ///
    /// - Parameter devices: The directory in which the kernel lists block devices by number.
    package static func byteCount(of directory: String, devices: String = "/sys/dev/block") -> Int {
        var status = stat()
        guard stat(directory, &status) == 0 else { return assumedByteCount }
        // The encoding of `makedev`, which Swift does not import.
        let number = UInt64(status.st_dev)
        let major: UInt64 = (number >> 8 & 0xFFF) | (number >> 32 & 0xFFFF_F000)
        let minor: UInt64 = (number & 0xFF) | (number >> 12 & 0xFFFF_FF00)
        let device = "\(devices)/\(major):\(minor)"
        // A partition has the queue of its disk.
        let reported: Int? =
            integer(in: device + "/queue/physical_block_size")
            ?? integer(in: device + "/../queue/physical_block_size")
        guard let reported, reported.nonzeroBitCount == 1 else { return assumedByteCount }
        return min(max(reported, byteCounts.lowerBound), byteCounts.upperBound)
    }

    private static func integer(in path: String) -> Int? {
        let descriptor: Int32 = uninterrupted { open(path, O_RDONLY | O_CLOEXEC) }
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var text = [UInt8](repeating: 0, count: 32)
        let count: Int = read(descriptor, &text, text.count)
        let line = text.prefix(max(0, count)).prefix { $0 != UInt8(ascii: "\n") }
        return Int(String(decoding: line, as: UTF8.self))
    }
}
