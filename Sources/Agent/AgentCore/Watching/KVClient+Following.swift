import KVClient
import Logging

extension KVClient {
    /// Follows a key prefix until the task is cancelled, and logs rejections.
    func followForever(_ prefix: String, log: Logger) -> RetriedRange<FollowedRange> {
        follow(.prefix(prefix)).retryingRejections { log.error("cannot watch \(prefix): \($0)") }
    }
}
