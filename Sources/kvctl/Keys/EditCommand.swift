import ArgumentParser
import FoundationEssentials
import Glibc
import KVClient
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// `kvctl edit`.
struct EditCommand: WritingCommand {
    static let configuration = CommandConfiguration(
        commandName: "edit", abstract: "Edit a value in a text editor.",
        discussion: """
            Opens $VISUAL, $EDITOR or vi. If the key was modified concurrently, nothing is \
            written, and the command prints the path of a file with your text. A missing key is \
            created.

            Warns about malformed JSON, YAML or TOML. On a terminal, it then offers to edit again, \
            as it does if the server rejects the value. An empty text is not saved.

            \(WriteOptions.discussion)
            """)

    @Argument(help: "The key.")
    var key: String

    @OptionGroup var options: WriteOptions

    @OptionGroup var globals: GlobalOptions

    func run(in context: WriteContext) async throws {
        let current: Etcd.KeyValue? = try await context.store.range(.keys(.key(key.rawBytes))).kvs
            .first
        if current == nil {
            let hints = SlashHint(context.store)
            context.session.note(
                hint: await hints.hint(forKey: key.rawBytes, directoryAdvice: "see kvctl ls"))
        }
        let old: [UInt8] = current.map { [UInt8]($0.value) } ?? []
        let file: String = try draftFile()
        defer { Self.discard(file, unlessChangedFrom: old, context.console) }
        try FileIO.write(old, to: file)
        repeat {
            try await context.console.edit(file)
        } while try await !save(file, over: current, context)
    }

    /// Returns false if the user wants to edit the text again.
    private func save(_ file: String, over current: Etcd.KeyValue?, _ context: WriteContext)
        async throws -> Bool
    {
        let console: any CommandConsole = context.console
        let old: [UInt8] = current.map { [UInt8]($0.value) } ?? []
        let abandoned = CommandFailure("nothing was saved")
        let text: [UInt8]? = Self.edited(try FileIO.read(file), from: old, isNew: current == nil)
        if text?[...].withoutLineEnd.isEmpty == true {
            throw CommandFailure.usage(
                "the text is empty, so nothing was saved. For an empty value, give kvctl put \"\" after the key"
            )
        }
        if let text, let fault = DocumentSyntax.fault(in: text, of: key, replacing: old) {
            console.note("warning: \(key) is \(fault)")
            if console.canAsk {
                if try console.ask("Edit again?", byDefault: true) { return false }
                guard try console.ask("Save it anyway?", byDefault: false) else { throw abandoned }
            }
        }
        var isSaved: Bool = false
        do {
            try await context.carryOut(plan(text, over: current), options.settings(), options) {
                result in
                isSaved = true
                if !result.isDryRun { Self.remove(file) }
                guard text == nil else { return { $0.done("OK", result.response.header) } }
                console.note("\(key) is unchanged")
                return {
                    $0.format == .json ? $0.jsonLine(.object([("unchanged", .bool(true))])) : []
                }
            }
            return true
        } catch let error as ChangeError where error.kind == .conflict {
            throw CommandFailure(
                "another client changed \(key) while you were editing, so nothing was saved")
        } catch let error as KVClientError where !isSaved {
            let isAboutValue: Bool =
                error.isRequestRejected && error.kind != .refused(.permissionDenied)
            guard isAboutValue, console.canAsk else { throw error }
            console.note(error.description)
            guard try console.ask("Edit again?", byDefault: true) else { throw abandoned }
            return false
        }
    }

    /// Writes only if the key is unchanged since the read, and keeps its lease.
    private func plan(_ text: [UInt8]?, over current: Etcd.KeyValue?) -> ChangePlan {
        guard let text else {
            var plan = ChangePlan(computed: [])
            plan.awaited = { .keys([Data(key.rawBytes): current?.value]) }
            return plan
        }
        var put = KeyOperation.put(key.rawBytes, PlannedValue(Data(text)))
            .expecting(current?.modRevision ?? 0)
        put.keepsLease = current != nil
        var plan = ChangePlan(literal: [put])
        plan.check = "kvctl get \(key.shellQuoted)"
        return plan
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

    /// Keeps a draft that has the user's work.
    private static func discard(
        _ file: String, unlessChangedFrom old: [UInt8], _ console: any CommandConsole
    ) {
        guard let draft = try? FileIO.read(file), draft != old, !draft[...].withoutLineEnd.isEmpty
        else { return remove(file) }
        console.note("your text is in \(file)")
    }

    private static func remove(_ file: String) {
        let path = file.rawBytes
        _ = FileIO.withPath(path) { unlink($0) }
        let end = path.lastIndex(of: UInt8(ascii: "/")) ?? path.endIndex
        _ = FileIO.withPath(Array(path[..<end])) { rmdir($0) }
    }
}
