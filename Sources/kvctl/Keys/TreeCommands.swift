import ArgumentParser
import FoundationEssentials
import KVClient
import MartletChanges
import MartletJSONCoding
import MartletSettings

/// `kvctl ls`.
struct ListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ls", abstract: "List one level of the key hierarchy.",
        discussion: """
            A trailing "/" marks a name with keys under it. With -w json, prints an array of \
            strings; a name that is not text becomes {"base64": …}.
            """)

    @Argument(help: "The key prefix (default: the top level).")
    var folder = ""

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let client = try globals.makeClient()
        let prefix = KeyDirectory.prefix(folder)
        var names: [JSON] = []
        var output = BufferedOutput()
        var isEmpty = true
        func show(_ name: [UInt8]) {
            isEmpty = false
            guard globals.writeOut != .json else {
                return names.append(Self.json(name))
            }
            let text = globals.printer.cell(Data(name))
            output.line(
                name.last == UInt8(ascii: "/") ? Style.directory(text, on: 1) : Style.plain(text))
        }
        let own = folder.rawBytes
        if !prefix.isEmpty, own.count < prefix.count, try await client.get(own) != nil {
            show(own)
        }
        var listing = DirectoryListing(client, prefix: prefix)
        try await listing.read(show)
        if globals.writeOut == .json { output.line(Array(JSON.array(names).text.utf8)) }
        output.flush()
        if isEmpty { await KeyDirectory.noteEmpty(folder, client) }
    }

    private static func json(_ name: [UInt8]) -> JSON {
        String(validating: name, as: UTF8.self).map(JSON.string)
            ?? .object([("base64", .base64(name))])
    }
}

/// Treats key prefixes that end in a slash as directories.
enum KeyDirectory {
    /// The prefix with a trailing slash, unless it is empty.
    static func prefix(_ directory: String) -> [UInt8] {
        let bytes = directory.rawBytes
        return bytes.isEmpty || bytes.last == UInt8(ascii: "/")
            ? bytes : bytes + [UInt8(ascii: "/")]
    }

    /// Prints a hint, if there is one, for a directory without keys.
    static func noteEmpty(_ directory: String, _ client: KVClient) async {
        let hints = SlashHint(client)
        var hint: String? = await hints.hint(forPrefix: prefix(directory))
        if hint == nil { hint = await hints.hint(forKey: directory.rawBytes, directoryAdvice: nil) }
        SlashHint.note(hint)
    }

    /// A paged request for the keys under a prefix, without their values.
    static func keys(_ prefix: [UInt8], pageKeys: Int64) -> Etcd.RangeRequest {
        var request = Etcd.RangeRequest.keys(.prefix(prefix))
        request.keysOnly = true
        request.limit = pageKeys
        return request
    }
}

/// Reduces sorted keys to the direct children of a prefix.
struct DirectoryLister {
    let prefix: [UInt8]
    private(set) var lastDirectory: [UInt8]?

    init(prefix: [UInt8]) {
        self.prefix = prefix
    }

    /// The name that a key adds to the listing; nil if its directory is already listed.
    mutating func take(_ key: [UInt8]) -> [UInt8]? {
        if let lastDirectory, key.starts(with: lastDirectory) { return nil }
        guard let slash = key.dropFirst(prefix.count).firstIndex(of: UInt8(ascii: "/")) else {
            return key
        }
        lastDirectory = Array(key[...slash])
        return lastDirectory
    }

    /// The key to continue from, which skips the rest of a listed directory.
    func next(after key: [UInt8]) -> [UInt8] {
        if let lastDirectory, key.starts(with: lastDirectory) {
            return KeyRange.prefixEnd(lastDirectory)
        }
        return key + [0]
    }
}

/// `kvctl tree`.
struct TreeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tree", abstract: "Show keys as a tree.",
        discussion: """
            With -w json, prints an array of {"name": …} objects. Inner nodes have a "children" \
            array of the same form.
            """)

    @Argument(help: "The key prefix (default: all keys).")
    var folder = ""

    @OptionGroup var globals: GlobalOptions

    private static let pageKeys: Int64 = 50_000

    func run() async throws {
        let client = try globals.makeClient()
        let prefix = KeyDirectory.prefix(folder)
        var forest = KeyForest()
        var scan = RangeScan(client, KeyDirectory.keys(prefix, pageKeys: Self.pageKeys))
        var isEmpty = true
        while let pairs = try await scan.next() {
            isEmpty = false
            for pair in pairs { forest.add(pair.key.dropFirst(prefix.count)) }
        }
        var output = BufferedOutput()
        if globals.writeOut == .json {
            forest.writeJSON(to: &output)
            output.line("")
        } else {
            let printer = globals.printer
            if !prefix.isEmpty { output.line(printer.cell(Data(prefix))) }
            forest.draw(to: &output) { name, isFolder in
                let text = printer.cell(Data(name))
                return isFolder ? Style.directory(text, on: 1) : Style.plain(text)
            }
        }
        output.flush()
        if isEmpty { await KeyDirectory.noteEmpty(folder, client) }
    }
}
