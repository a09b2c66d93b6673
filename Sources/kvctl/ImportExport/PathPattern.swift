import ArgumentParser
import Glibc
import MartletClientCommand
import MartletSettings

/// A pattern for relative paths, as in `.gitignore` but without negation.
struct PathPattern: ExpressibleByArgument {
    private static let anyDirectories: [UInt8] = Array("**".utf8)
    private static let anyName: [UInt8] = Array("*".utf8)

    let argument: String
    private var components: [[UInt8]]

    init?(argument: String) {
        self.argument = argument
        let text: [UInt8] = argument.rawBytes
        let slash: UInt8 = KeyPathMapping.slash
        components = text.split(separator: slash).filter { !$0.elementsEqual(".".utf8) }.map(
            Array.init)
        guard !components.isEmpty, text.first != UInt8(ascii: "!") else { return nil }
        let isAnchored: Bool = text.dropLast().contains(slash)
        if !isAnchored { components.insert(Self.anyDirectories, at: 0) }
        // `a/**` matches what is inside of `a`, but not `a` itself.
        if components.last == Self.anyDirectories { components.append(Self.anyName) }
        // Only a directory has contents, so matching those leaves out a file of that name.
        if text.last == slash { components.append(Self.anyName) }
    }

    func matches(_ path: [UInt8]) -> Bool {
        let names: [[UInt8]] = path.split(separator: KeyPathMapping.slash).map(Array.init)
        // The numbers of names that the components so far can cover, in ascending order.
        var counts: [Int] = [0]
        for component in components {
            guard let fewest = counts.first else { return false }
            if component == Self.anyDirectories {
                counts = Array(fewest...names.count)
            } else {
                counts = counts.filter { $0 < names.count && Self.matches(names[$0], component) }
                    .map { $0 + 1 }
            }
        }
        return counts.last == names.count
    }

    /// Whether it matches the path that a relative key is exported to, or one of its directories.
    func covers(key: [UInt8]) -> Bool { covers(path: KeyPathMapping.path(ofKey: key)) }

    func covers(path names: [[UInt8]]) -> Bool {
        var path: [UInt8] = []
        return names.contains { name in
            path = FileTree.join(path, name)
            return matches(path)
        }
    }

    private static func matches(_ name: [UInt8], _ glob: [UInt8]) -> Bool {
        FileIO.withPath(glob) { glob in FileIO.withPath(name) { fnmatch(glob, $0, 0) } } == 0
    }
}
