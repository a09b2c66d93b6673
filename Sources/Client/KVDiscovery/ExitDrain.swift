import KVClient

/// The drain that `kvctl run --service` leaves when it exits.
///
/// The agent's checks still pass until they next run, so the dead instance would get requests. The
/// drain only bridges that time. The agent deletes it once its checks have a new verdict, and the next
/// `kvctl run` once its program is ready. If neither happens, its lease ends it.
package enum ExitDrain {
    package static let reason: String = "kvctl run: the program has exited"
    package static let ttlSeconds: Int64 = 600

    /// Whether a drain's key is one. An operator's has no lease, whatever its reason is.
    package static func matches(_ pair: Etcd.KeyValue) -> Bool {
        pair.lease != 0 && pair.value.elementsEqual(reason.utf8)
    }
}
