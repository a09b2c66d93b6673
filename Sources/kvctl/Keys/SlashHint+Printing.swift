import KVClient
import MartletChanges

extension SlashHint {
    static func note(_ hint: String?) {
        if let hint { Output.note("kvctl: \(hint)") }
    }

    static func note(for prefix: [UInt8], _ client: KVClient) async {
        note(await SlashHint(client).hint(forPrefix: prefix))
    }

    static func note(forKey key: [UInt8], _ client: KVClient, directoryAdvice: String? = nil) async
    {
        note(await SlashHint(client).hint(forKey: key, directoryAdvice: directoryAdvice))
    }

    static func note(forHistoryOf subtree: Subtree, _ client: KVClient) async {
        note(await SlashHint(client).hint(forHistoryOf: subtree))
    }
}
