import Glibc
import MartletClientCommand
import MartletSettings

/// New files for `--check`, in a private directory where no program that watches its own finds them.
struct StagedCopy {
    /// The copy of the file or directory. It has the same name, because parsers go by the extension.
    let path: String
    private let parent: OpenDirectory
    private let name: [UInt8]

    /// `/dev/shm` keeps secrets off the disk, and is writable in a read-only container too.
    private static var places: [String] {
        [EnvironmentDefaults.environment("TMPDIR") ?? "", "/dev/shm", "/tmp"].filter {
            $0.hasPrefix("/")
        }
    }

    /// - Parameter create: makes the entry with this name.
    init(of original: String, create: (OpenDirectory, [UInt8]) throws(CommandFailure) -> Void)
        throws(CommandFailure)
    {
        let last: [UInt8] = Array(
            original.rawBytes.split(separator: KeyPathMapping.slash).last ?? [])
        let entry: [UInt8] = KeyPathMapping.name(ofPart: last)
        let name: [UInt8] = "kvctl-check-\(String(UInt64.random(in: 0 ... .max), radix: 16))"
            .rawBytes
        var causes: [String] = []
        for place in Self.places {
            guard let parent = OpenDirectory(place.rawBytes),
                parent.makeDirectory(name, mode: 0o700),
                let directory = OpenDirectory(name, in: parent)
            else {
                causes.append(FileIO.failure("cannot write to", place).text)
                continue
            }
            do throws(CommandFailure) {
                try create(directory, entry)
            } catch {
                causes.append(error.text)
                parent.removeTree(name)
                continue
            }
            path = directory.describe(entry)
            self.parent = parent
            self.name = name
            return
        }
        throw CommandFailure(
            "there is no place for the copy at {{.src}} (\(causes.joined(separator: "; "))); set "
                + "TMPDIR to a writable directory")
    }

    func remove() { parent.removeTree(name) }
}
