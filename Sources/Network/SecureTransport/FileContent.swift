import FileAccess
import Glibc

extension TLSFile {
    /// A bundle of all authorities there are takes a quarter of it.
    private static let maxByteCount = 1 << 20

    func read() throws(TLSFileError) -> [UInt8] {
        do throws(FileError) {
            return try FileBytes.read(path, maxBytes: Self.maxByteCount)
        } catch {
            guard error.isTooLarge else { throw unreadable(error.code) }
            throw TLSFileError(
                cause: "\(title) is larger than 1 MiB", remedy: "name a file of certificates")
        }
    }

    /// A running program must not wait for a pipe or a device: it would serve nobody meanwhile.
    func checkReloadable() throws(TLSFileError) {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT != S_IFREG else { return }
        throw TLSFileError(
            cause: "\(title) is not a regular file", remedy: "put a file in its place")
    }

    private func unreadable(_ code: Int32) -> TLSFileError {
        let remedy =
            switch code {
            case ENOENT: "check the path"
            case EACCES: "let the user who runs this program read it"
            default: "name a file in PEM"
            }
        return TLSFileError(
            cause: "\(title) can't be read: \(String(cString: strerror(code)))", remedy: remedy)
    }
}
