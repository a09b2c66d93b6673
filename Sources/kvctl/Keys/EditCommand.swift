import ArgumentParser
import FoundationEssentials
import Glibc
import KVClient
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// `kvctl edit`.
struct EditCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "edit", abstract: "Edit a value in a text editor.",
        discussion: """
            Opens $VISUAL, $EDITOR or vi. If the key was modified concurrently, nothing is \
            written, and the command prints the path of a file with your text. A missing key is \
            created.

            Warns about malformed JSON, YAML or TOML. On a terminal, it then offers to edit again, \
            as it does if the server rejects the value.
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
        let saved: Saved?
        do {
            try FileIO.write(old, to: file)
            saved = try await edit(file, over: current, client)
        } catch {
            // Keep the draft only if the user has changed it.
            if let draft = try? FileIO.read(file), draft != old {
                Output.note("kvctl: your text is in \(file)")
            } else {
                Self.remove(file)
            }
            throw error
        }
        guard let (response, writer) = saved else {
            Self.remove(file)
            Output.note("kvctl: \(key) is unchanged")
            globals.writeIfJSON([("unchanged", .bool(true))])
            return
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

    private typealias Saved = (response: Etcd.TxnResponse, writer: ChangeWriter)

    /// Opens the editor until the server takes the text or the user gives up. Nil if it is unchanged.
    private func edit(_ file: String, over current: Etcd.KeyValue?, _ client: KVClient) async throws
        -> Saved?
    {
        let old: [UInt8] = current.map { [UInt8]($0.value) } ?? []
        let abandoned = CommandFailure("nothing was saved")
        while true {
            try await openEditor(file)
            guard let text = Self.edited(try FileIO.read(file), from: old, isNew: current == nil)
            else { return nil }
            if let fault = DocumentSyntax.fault(in: text, of: key, replacing: old) {
                Output.note("kvctl: warning: \(key) is \(fault)")
                if Question.isPossible {
                    if try Question.ask("Edit again?", byDefault: true) { continue }
                    guard try Question.ask("Save it anyway?", byDefault: false) else {
                        throw abandoned
                    }
                }
            }
            do {
                return try await save(saveRequest(text, over: current), client)
            } catch let error as KVClientError {
                let isAboutValue: Bool =
                    error.isRequestRejected && error.kind != .refused(.permissionDenied)
                guard isAboutValue, Question.isPossible else { throw error }
                Output.printError(error.description)
                guard try Question.ask("Edit again?", byDefault: true) else { throw abandoned }
            }
        }
    }

    private func save(_ request: Etcd.TxnRequest, _ client: KVClient) async throws -> Saved {
        // Start a confirmed commit's deadline now, not when the editor opened.
        let writer = try await ChangeWriter(client, change)
        let response: Etcd.TxnResponse = try await writing(check: "kvctl get \(key.shellQuoted)") {
            () throws(KVClientError) in
            try await writer.txn(request)
        }
        return (response, writer)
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
        let trimmed: [UInt8] = Array(text[...].withoutLineEnd)
        let isNewAndBlank: Bool = isNew && trimmed.isEmpty
        let keepsLineEnd: Bool = old.last == UInt8(ascii: "\n") || isNewAndBlank
        let value: [UInt8] = keepsLineEnd ? text : trimmed
        return value == old ? nil : value
    }

    /// Creates the draft in a private directory, named after the key's last segment so that the
    /// editor detects the syntax.
    private func draftFile() throws(CommandFailure) -> String {
        let base = EnvironmentDefaults.environment("TMPDIR") ?? "/tmp"
        var template =
            "\(base)/kvctl-edit-XXXXXX".rawBytes.map { CChar(truncatingIfNeeded: $0) } + [0]
        guard mkdtemp(&template) != nil else { throw FileIO.failure("cannot write to", base) }
        let directory = String(rawBytes: template.dropLast().map { UInt8(truncatingIfNeeded: $0) })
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
