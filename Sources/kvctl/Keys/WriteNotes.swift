import FoundationEssentials
import KVClient

/// The notes about a put that may not have the intended effect.
enum WriteNotes {
    /// Its reads run concurrently, so that they add only one round trip to the command.
    static func print(forPutOf key: Data, _ client: KVClient) async {
        async let hint: Void = SlashHint.note(afterWriting: [UInt8](key), client)
        await StagedOverrides.warn(of: [key], client)
        await hint
    }
}
