import MartletSettings

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// The kind of destination that an output path refers to. Links, pipes, devices and `-` are
/// interpreted only here.
package enum FileDestination: Equatable, Sendable {
    /// A regular file, which need not exist, after following symbolic links.
    case file(String)
    /// `-`, or another name of standard output, such as `/dev/stdout`.
    case standardOutput
    /// A named pipe, a character device or another open descriptor. It is never replaced.
    case stream(String)

    /// The name of a standard stream.
    package static let dash: String = "-"

    /// Linux's limit on the symlinks in one path resolution.
    private static let maxLinks: Int = 40

    /// - Throws: `FileError` for a directory, a block device, a socket or an untrusted link.
    package init(_ path: String) throws(FileError) {
        guard path != Self.dash else {
            self = .standardOutput
            return
        }
        try Self.checkLinks(toDirectory: Self.directory(of: path))
        var current: String = path
        var linkOwners: [uid_t] = []
        var status = stat()
        var exists: Bool = lstat(current.cPath, &status) == 0
        var isDescriptor: Bool = false
        while exists, status.st_mode & S_IFMT == S_IFLNK, !isDescriptor {
            guard linkOwners.count < Self.maxLinks else {
                throw FileError(.write, path, code: ELOOP)
            }
            // Replacing the file that /proc/self/fd/N refers to would detach it from the
            // descriptor.
            isDescriptor = Self.isInProc(status)
            if isDescriptor {
                exists = stat(current.cPath, &status) == 0
            } else {
                linkOwners.append(status.st_uid)
                current = try Self.target(ofLink: current)
                try Self.checkLinks(toDirectory: Self.directory(of: current))
                exists = lstat(current.cPath, &status) == 0
            }
        }
        try Self.check(linkOwners, target: exists ? status : nil, at: current, name: path)
        let kind: mode_t = exists ? status.st_mode & S_IFMT : S_IFREG
        switch kind {
        case S_IFREG where !isDescriptor: self = .file(current)
        case _ where isDescriptor && exists && Self.isStandardOutput(status): self = .standardOutput
        case S_IFREG, S_IFIFO, S_IFCHR: self = .stream(current)
        case S_IFDIR: throw FileError(.write, path, code: EISDIR)
        default: throw FileError(path, because: "it is a block device or a socket; name a file")
        }
    }

    /// The path of the regular file that `path` leads to, for content that is read back later.
    package static func regularFile(_ path: String) throws(FileError) -> String {
        guard case .file(let target) = try FileDestination(path) else {
            throw FileError(
                path, because: "it is a pipe, a device or standard output; name a regular file")
        }
        return target
    }

    /// The directory of a path, with a trailing slash.
    package static func directory(of path: String) -> String {
        guard let slash = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { return "./" }
        return String(decoding: path.utf8[...slash], as: UTF8.self)
    }

    /// Rejects a directory that is reached through an untrusted link, at any level.
    package static func checkLinks(toDirectory path: String) throws(FileError) {
        var checked: Set<[UInt]> = []
        try checkLinks(toDirectory: path, checked: &checked)
    }

    private static func checkLinks(toDirectory path: String, checked: inout Set<[UInt]>)
        throws(FileError)
    {
        let bytes: [UInt8] = path.rawBytes + [UInt8(ascii: "/")]
        for end in bytes.indices.dropFirst() where bytes[end] == UInt8(ascii: "/") {
            let name = String(rawBytes: bytes[..<end])
            var link = stat()
            var directory = stat()
            guard lstat(name.cPath, &link) == 0, link.st_mode & S_IFMT == S_IFLNK, !isInProc(link),
                stat(name.cPath, &directory) == 0,
                checked.insert([UInt(truncatingIfNeeded: link.st_dev), UInt(link.st_ino)]).inserted
            else { continue }
            let next: String = try target(ofLink: name)
            try check([link.st_uid], target: directory, at: next, name: name)
            try checkLinks(toDirectory: next, checked: &checked)
        }
    }

    /// Another user's link may lead only to that user's files. Otherwise anyone who can write to
    /// the directory could make a privileged writer overwrite any file.
    private static func check(_ linkOwners: [uid_t], target: stat?, at path: String, name: String)
        throws(FileError)
    {
        for owner in linkOwners where owner != 0 && owner != geteuid() {
            var status: stat = target ?? stat()
            let isKnown: Bool = target != nil || stat(directory(of: path).cPath, &status) == 0
            guard isKnown, status.st_uid == owner else {
                throw FileError(
                    name,
                    because: """
                        it is a link of user \(owner) to \(path), which that user does not own; \
                        name the target, or remove the link
                        """)
            }
        }
    }

    private static func target(ofLink path: String) throws(FileError) -> String {
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count: Int = readlink(path.cPath, &buffer, buffer.count)
        guard count > 0 else { throw FileError(.write, path) }
        let target = String(rawBytes: buffer[..<count].map { UInt8(truncatingIfNeeded: $0) })
        return target.utf8.first == UInt8(ascii: "/") ? target : directory(of: path) + target
    }

    private static func isInProc(_ link: stat) -> Bool {
        var proc = stat()
        return stat("/proc/self/fd", &proc) == 0 && proc.st_dev == link.st_dev
    }

    private static func isStandardOutput(_ file: stat) -> Bool {
        var output = stat()
        return fstat(STDOUT_FILENO, &output) == 0
            && (output.st_dev, output.st_ino) == (file.st_dev, file.st_ino)
    }
}
