/// The drain that `kvctl run --service` leaves when it exits.
///
/// The agent's checks still pass until they next run, so the dead instance would get requests. The
/// agent deletes this drain once a check has failed, and the next `kvctl run` once its program is
/// ready. If neither happens, its lease ends it.
package enum ExitDrain {
    /// The value of the override, which identifies it.
    package static let reason: String = "kvctl run: the program has exited"
    package static let ttlSeconds: Int64 = 600
}
