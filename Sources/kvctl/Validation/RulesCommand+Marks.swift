import EtcdWire
import KVClient
import MartletChanges
import MartletJSONCoding
import MartletSettings

extension RulesCommand.Set {
    /// `kvctl rules set … secret`. A mark may precede its keys, but a mistyped one would hide nothing.
    func storeMark(of keys: Selection, _ context: WriteContext) async throws {
        let mark = SecretMarks.Mark(prefix: keys.text.rawBytes, isExact: keys.range.end.isEmpty)
        let wider = SecretMarks.Mark(prefix: mark.prefix, isExact: false)
        if mark.isExact, try await context.store.secretMarks().all.contains(wider) {
            throw ChangeError(
                .secret,
                "all keys with the prefix \(mark.prefix.quoted) are secret, and this would reveal the "
                    + "others; to do that, delete the mark first, with kvctl rules del --secret")
        }
        if !allowEmpty, let hint = await slip(in: keys, context.store) {
            throw ChangeError(
                .selection, "nothing was marked: \(hint)",
                "  To mark keys that do not exist yet, add --allow-empty")
        }
        try await store(mark.text, at: mark.key, for: keys, context)
        var request: Etcd.RangeRequest = .keys(keys.range)
        request.countOnly = true
        if let count = try? await context.store.range(request).count {
            context.console.note("the mark covers \(Words.count(Int(count), "existing key"))")
        }
        globals.writeIfJSON([("prefix", .base64(mark.prefix)), ("rule", .string(mark.text))])
        printOK(context)
    }
}
