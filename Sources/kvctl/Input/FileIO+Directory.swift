import Glibc
import MartletClientCommand

extension FileIO {
    /// The names in a directory, without `.` and `..`. Returns nil and sets `errno` if it cannot be
    /// opened.
    static func names(inDirectory path: [UInt8]) -> [[UInt8]]? {
        guard let directory = withPath(path, { opendir($0) }) else { return nil }
        defer { closedir(directory) }
        var names: [[UInt8]] = []
        while let entry = readdir(directory) {
            // An entry is only as long as its name, so it must not be copied as a whole.
            let start: UnsafeRawPointer =
                UnsafeRawPointer(entry) + MemoryLayout<dirent>.offset(of: \.d_name)!
            let length: Int = strlen(start.assumingMemoryBound(to: CChar.self))
            let name: [UInt8] = Array(UnsafeRawBufferPointer(start: start, count: length))
            if !name.elementsEqual(".".utf8), !name.elementsEqual("..".utf8) { names.append(name) }
        }
        return names
    }
}
