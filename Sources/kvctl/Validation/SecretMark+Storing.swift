import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

extension SecretMarks.Mark {
    /// `kvctl rules set … secret`. It counts the keys, because a mistyped prefix would hide nothing.
    func store(isDryRun: Bool, _ client: KVClient, _ globals: GlobalOptions) async throws {
        let name: String = String(rawBytes: prefix).shellQuoted
        if isExact,
            try await client.secretMarks().all.contains(Self(prefix: prefix, isExact: false))
        {
            throw CommandFailure(
                "all keys with the prefix \(name) are secret, and this would reveal the others; to do "
                    + "that, delete the mark first, with kvctl rules del --secret")
        }
        if isExact {
            await SlashHint.note(forKey: prefix, client, directoryAdvice: "use --dir")
        } else {
            await SlashHint.note(for: prefix, client)
        }
        if !isDryRun {
            _ = try await writing(check: "kvctl rules list") { () throws(KVClientError) in
                try await client.put(key, Array(text.utf8))
            }
        }
        var request: Etcd.RangeRequest = .keys(isExact ? .key(prefix) : .prefix(prefix))
        request.countOnly = true
        if let count = try? await client.range(request).count {
            Output.note("kvctl: the mark covers \(Words.count(Int(count), "existing key"))")
        }
        globals.writeIfJSON([("prefix", .base64(prefix)), ("rule", .string(text))])
        if globals.writeOut == .simple, !isDryRun { Output.write("OK\n") }
    }
}
