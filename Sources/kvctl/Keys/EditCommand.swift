import ArgumentParser
import ClientCommand
import FoundationEssentials
import Glibc
import JSONCoding
import KVClient
import Settings

/// `kvctl edit`.
struct EditCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "edit", abstract: "Edit a value in a text editor.",
        discussion: """
            Opens $VISUAL, $EDITOR or vi. If the key was modified concurrently, nothing is \
            written, and the command prints the path of a file with your text. A missing key is \
            created.
            """)

    @Argument(help: "The key.")
    var key: String

    @OptionGroup var change: ChangeOptions

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let client = try globals.makeClient(reason: change.reason)
        let current = try await client.get(key.rawBytes)
        if current == nil {
            await SlashHint.note(forKey: key.rawBytes, client, directoryAdvice: "see kvctl ls")
        }
        let old = current.map { [UInt8]($0.value) } ?? []
        let file = try draftFile()
        let text: [UInt8]?
        do {
            try FileIO.write(old, to: file)
            try await openEditor(file)
            text = Self.edited(try FileIO.read(file), from: old, isNew: current == nil)
        } catch {
            // Keep the draft only if the user has changed it.
            if let draft = try? FileIO.read(file), draft != old {
                Output.note("kvctl: your text is in \(file)")
            } else {
                Self.remove(file)
            }
            throw error
        }
        guard let text else {
            Self.remove(file)
            Output.note("kvctl: \(key) is unchanged")
            globals.writeIfJSON([("unchanged", .bool(true))])
            return
        }
        let request = saveRequest(text, over: current)
        let check = "kvctl get \(key.shellQuoted)"
        let response: Etcd.TxnResponse
        let writer: ChangeWriter
        do {
            // Start a confirmed commit's deadline now, not when the editor opened.
            writer = try await ChangeWriter(client, change)
            response = try await writing(check: check) { () throws(KVClientError) in
                try await writer.txn(request)
            }
        } catch {
            Output.note("kvctl: your text is in \(file)")
            throw error
        }
        guard response.succeeded else {
            throw CommandFailure(
                "another client changed \(key) while you were editing, so nothing was saved. "
                    + "Your text is in \(file)")
        }
        Self.remove(file)
        Output.write(globals.printer.awaitingConfirmation(of: writer).done("OK", response.header))
        writer.printConfirmationHint(globals)
        await StagedOverrides.warn(of: [Data(key.rawBytes)], client)
    }

    /// A transaction that writes only if the key is unchanged since the read, and keeps its lease.
    func saveRequest(_ text: [UInt8], over current: Etcd.KeyValue?) -> Etcd.TxnRequest {
        let write = KeyWrite(
            key: Data(key.rawBytes), value: Data(text), expectedRevision: current?.modRevision ?? 0,
            keepsLease: current != nil)
        return KVTransaction([write]).request
    }

    /// The value to save; nil if it is unchanged. Editors append a newline, which is removed if the
    /// old value had none.
    static func edited(_ text: [UInt8], from old: [UInt8], isNew: Bool) -> [UInt8]? {
        var text = text
        let newline = UInt8(ascii: "\n")
        if text.last == newline, old.last != newline, !isNew || text.count > 1 { text.removeLast() }
        return text == old ? nil : text
    }

    /// Creates the draft in a private directory, named after the key's last segment so that the
    /// editor detects the syntax.
    private func draftFile() throws(CommandFailure) -> String {
        let base = EnvironmentDefaults.environment("TMPDIR") ?? "/tmp"
        var template = "\(base)/kvctl-edit-XXXXXX".rawBytes.map { CChar(bitPattern: $0) } + [0]
        guard mkdtemp(&template) != nil else { throw FileIO.failure("cannot write to", base) }
        let directory = String(rawBytes: template.dropLast().map { UInt8(bitPattern: $0) })
        let name = key.split(separator: "/").last.map(String.init) ?? "value"
        let isPlain = name != "." && name != ".." && name.utf8.count < 200
        return "\(directory)/\(isPlain ? name : "value")"
    }

    private static func remove(_ file: String) {
        let path = file.rawBytes
        _ = FileIO.withPath(path) { unlink($0) }
        let end = path.lastIndex(of: UInt8(ascii: "/")) ?? path.endIndex
        _ = FileIO.withPath(Array(path[..<end])) { rmdir($0) }
    }

    private func openEditor(_ file: String) async throws {
        let editor =
            ["VISUAL", "EDITOR"].lazy.compactMap(EnvironmentDefaults.environment).first {
                !$0.isEmpty
            }
            ?? "vi"
        let child = try ChildProcess.start(["/bin/sh", "-c", "\(editor) \"$1\"", "sh", file])
        let status = await child.wait()
        guard status == 0 else {
            throw CommandFailure(
                "\(editor) exited with code \(status), so nothing was saved")
        }
    }
}
