// KVCore: the replicated MVCC map.
//
// A `Store` is the result of applying all committed entries in order: keys with every version since
// the last compaction, leases and members. `WatchHub` delivers changes to watchers, and
// `SnapshotEncoder` and `SnapshotDecoder` serialize a store.
//
// Guarantees
// - The same entries produce the same store, bit for bit, on every member. The module uses no
//   clock, randomness or I/O, and nothing depends on the iteration order of a dictionary.
// - Every entry yields an outcome, whatever it contains, and a failed entry changes nothing.
// - Taking a view is O(1), and another thread can read it while the store changes. After a view, a
//   put copies at most the nodes of one path; otherwise it copies none.
// - A compaction takes effect on responses immediately, and frees memory later in steps. No
//   response, hash or snapshot depends on the progress of that trimming.
// - Each version of a key is one allocation, and nothing stored retains a received buffer.
//
// Caveats
// - A read at a past revision walks a key's versions from the newest, so it is slow for a key that
//   changed a million times since the last compaction.
// - `stateHash` and `hashKV` detect accidents, not forgery.
// - In cluster version 1, the quota is a startup setting and must be equal on all members.
// - A transaction may not put a key in one nested transaction and delete it in a sibling; etcd
//   rejects only the opposite order.
