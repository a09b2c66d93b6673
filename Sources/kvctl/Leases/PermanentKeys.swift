import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

/// Protects keys without a lease from the flags that write a key with a new one.
enum PermanentKeys {
    /// Fails if one of the keys is permanent, because it would be deleted when the lease ends. A user
    /// who may only write a key cannot know that, and passes.
    static func checkNone(
        among keys: [[UInt8]], flag: String, _ client: KVClient, _ globals: GlobalOptions
    ) async throws {
        for key in keys {
            do throws(KVClientError) {
                guard try await client.get(key)?.lease == 0 else { continue }
            } catch {
                guard error.kind == .refused(.permissionDenied) else { throw error }
                continue
            }
            let name = String(rawBytes: key).shellQuoted
            throw CommandFailure(
                "\(name) is permanent, and \(flag) would delete it later, so nothing was written. For "
                    + "a temporary value, run: "
                    + globals.connection.suggestion("kvctl put \(name) VALUE --confirm-within TIME")
                    + ". To replace it with a key that expires, first run: "
                    + globals.connection.suggestion("kvctl del \(name)"))
        }
    }
}
