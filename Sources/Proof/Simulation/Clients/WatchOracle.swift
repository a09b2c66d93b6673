import EtcdMessages
import EtcdWire
import Foundation
import KVCore
import MartletRaftCore
import SwiftProtobuf

/// Checks that a watch receives exactly the changes in its range from its start revision on: once,
/// in order, and in whole revisions.
///
/// | etcd's guarantee | Check |
/// |---|---|
/// | Ordered, unique | Events are newer than all that the client has received, on any connection. |
/// | Reliable, atomic | A message has just the model's events from `next` to its last revision. |
/// | Resumable | A watch starts at its revision, unless that is compacted. |
/// | Bookmarkable | A progress notification follows its events, and never moves the client back. |
struct WatchOracle {
    /// The options of a watch request.
    struct Options {
        var key: [UInt8]
        var end: [UInt8]
        var wantsPrevious = false
        /// The kinds of events to omit.
        var filters: WatchFilters = []
        /// The requested watch ID, or 0 to let the member choose.
        var id: Int64 = 0
        /// Whether the events of a revision may come in several messages.
        var takesFragments = false

        /// Whether no key can belong to its range.
        var isEmpty: Bool {
            !end.isEmpty && end != [0] && !key.lexicographicallyPrecedes(end)
        }
    }
    let options: Options
    /// The first revision whose events are still to come; nil until the watch is created.
    private(set) var next: Int64?
    private(set) var isCancelled = false
    /// The newest revision of an event or progress notification, also on earlier connections.
    private var newestReceived: Int64 = 0
    /// The start revision that etcd's Go client would send after a reconnection. That client trusts
    /// the latest response, even if an earlier one had a higher revision.
    private(set) var resumeRevision: Int64
    private let start: Int64
    /// The watch's user. `usersFloor` is the newest auth state that was acknowledged before the
    /// request.
    var principal: Principal?
    var usersFloor = 0
    /// Whether the client has requested cancellation.
    var isCancelRequested = false
    /// The events of the fragments received so far, until the last fragment arrives.
    private var fragments: [Mvccpb_Event] = []

    init(_ options: Options, start: Int64) {
        self.options = options
        self.start = start
        resumeRevision = start
        if start > 0 { next = start }
    }

    /// The same watch on a new connection.
    var resumed: WatchOracle {
        var watch = WatchOracle(options, start: resumeRevision)
        watch.newestReceived = newestReceived
        return watch
    }

    /// Returns the changes in a range of revisions that match the watch.
    private func expected(_ range: ClosedRange<Int64>, _ model: Model) -> [Model.Replacement] {
        var found: [Model.Replacement] = []
        // The model has no changes beyond the committed revision.
        let last = min(range.upperBound, model.revision)
        guard range.lowerBound <= last else { return [] }
        for revision in range.lowerBound...last {
            found += model.changes(at: revision).filter {
                Model.contains($0.version.key, from: options.key, to: options.end)
                    && !options.filters.contains($0.version.isDeletion ? .noDelete : .noPut)
            }
        }
        return found
    }

    /// The permissions that the watch needs.
    private var needs: [UserModel.Need] {
        [.keys(.read, options.key.isEmpty ? [0] : options.key, options.end)]
    }

    /// Whether the watch may be rejected or cancelled with this reason.
    func mayBeDenied(_ reason: String, since first: Int, _ users: UserHistory) -> Bool {
        guard let error = EtcdError(watchReason: reason) else { return false }
        return users.denied(needs, to: principal, with: error, since: first)
    }

    private func checkPermissions(since first: Int, _ users: UserHistory) throws(Violation) {
        guard users.allowed(needs, to: principal, since: first) else {
            throw Violation("WatchOracle", "a user watches keys without permission")
        }
    }

    mutating func received(
        _ response: Etcdserverpb_WatchResponse, model: Model, users: UserHistory = UserHistory()
    ) throws(Violation) {
        let revision = response.header.revision
        Check.watchResponses.decided()
        guard revision <= model.revision else {
            throw Violation("WatchOracle", "a response has the uncommitted revision \(revision)")
        }
        if response.created {
            // The Go client resumes at the header's revision here, not after it.
            if start == 0 {
                next = revision + 1
                resumeRevision = revision
            }
            guard !response.canceled else {
                isCancelled = true
                return
            }
            return try checkPermissions(since: 0, users)
        }
        if response.canceled {
            isCancelled = true
            try checkCancellation(response, model, users)
            return
        }
        guard let first = next else {
            throw Violation("WatchOracle", "events arrived before the watch was created")
        }
        guard !response.events.isEmpty else {
            try noteProgress(revision, model)
            return
        }
        fragments += response.events
        guard !response.fragment else {
            guard options.takesFragments else {
                throw Violation(
                    "WatchOracle", "a fragment arrived for a watch that does not allow fragments")
            }
            return
        }
        let events = fragments
        fragments = []
        let last = events.map(\.kv.modRevision).max()!
        guard first <= last else {
            throw Violation(
                "WatchOracle", "events of revision \(last) arrived when revision \(first) was next"
            )
        }
        let oldest: Int64 = events[0].kv.modRevision
        guard oldest > newestReceived else {
            throw Violation(
                "WatchOracle",
                """
                events of revision \(oldest) arrived after the client had reached \
                \(newestReceived)
                """
            )
        }
        guard last <= revision else {
            throw Violation(
                "WatchOracle", "events of revision \(last) have a header with revision \(revision)")
        }
        try compare(events, with: expected(first...last, model), model: model)
        // A user may have lost the permission and regained it since.
        try checkPermissions(since: users.number(at: last), users)
        next = last + 1
        resumeRevision = last + 1
        newestReceived = last
    }

    /// Checks a progress notification, which claims that all events up to `revision` were sent.
    mutating func noteProgress(_ revision: Int64, _ model: Model) throws(Violation) {
        guard fragments.isEmpty else {
            throw Violation("WatchOracle", "a progress notification arrived between two fragments")
        }
        guard revision + 1 >= resumeRevision, revision <= model.revision else {
            throw Violation(
                "WatchOracle",
                """
                progress notification \(revision) arrived for a client that resumes at \
                \(resumeRevision)
                """
            )
        }
        resumeRevision = revision + 1
        newestReceived = revision
        guard let first = next, first <= revision else { return }
        let missing = expected(first...revision, model)
        guard missing.isEmpty else {
            throw Violation(
                "WatchOracle",
                """
                progress notification \(revision) overtook the event of revision \
                \(missing[0].version.mod)
                """)
        }
        next = revision + 1
    }

    private func checkCancellation(
        _ response: Etcdserverpb_WatchResponse, _ model: Model, _ users: UserHistory
    ) throws(Violation) {
        guard response.compactRevision > 0 else {
            guard isCancelRequested || mayBeDenied(response.cancelReason, since: 0, users) else {
                throw Violation("WatchOracle", "a watch was cancelled without a reason")
            }
            return
        }
        guard let first = next, first < response.compactRevision,
            response.compactRevision <= model.compacted
        else {
            throw Violation(
                "WatchOracle",
                """
                a watch was cancelled for compaction \(response.compactRevision), but \
                \(next ?? 0) is next and \(model.compacted) is compacted
                """)
        }
    }

    private func compare(
        _ events: [Mvccpb_Event], with expected: [Model.Replacement], model: Model
    ) throws(Violation) {
        for (position, event) in events.enumerated() {
            guard position < expected.count else {
                throw Violation("WatchOracle", "unexpected event: \(Self.label(event))")
            }
            let change = expected[position]
            let matches =
                event.kv == change.version.message
                && (event.type == .delete) == change.version.isDeletion
            guard matches else {
                throw Violation(
                    "WatchOracle",
                    """
                    got \(Self.label(event)) where revision \(change.version.mod) of \
                    \(String(decoding: change.version.key, as: UTF8.self)) was expected
                    """)
            }
            // The previous value may be missing if it was compacted.
            let isCompacted = change.version.mod - 1 <= model.compacted
            if event.hasPrevKv {
                guard options.wantsPrevious, event.prevKv == change.previous?.message else {
                    throw Violation(
                        "WatchOracle", "a wrong previous value in \(Self.label(event))")
                }
            } else if options.wantsPrevious, change.previous != nil, !isCompacted {
                throw Violation("WatchOracle", "no previous value in \(Self.label(event))")
            }
        }
        guard events.count == expected.count else {
            throw Violation(
                "WatchOracle",
                "\(events.count) of \(expected.count) events arrived, after \(Self.label(events.last!))"
            )
        }
    }

    /// Checks at the end of a run that the watch has received every event.
    func checkComplete(_ model: Model, _ users: UserHistory = UserHistory()) throws(Violation) {
        guard !isCancelled else { return }
        try checkPermissions(since: users.newest, users)
        guard let first = next, first <= model.revision else { return }
        Check.watchCompleteness.decided()
        let missing = expected(first...model.revision, model)
        guard missing.isEmpty else {
            throw Violation(
                "WatchOracle",
                """
                \(missing.count) events never arrived, starting at revision \
                \(missing[0].version.mod)
                """
            )
        }
    }

    private static func label(_ event: Mvccpb_Event) -> String {
        """
        \(event.type == .delete ? "delete" : "put") of \
        \(String(decoding: event.kv.key, as: UTF8.self)) at \(event.kv.modRevision)
        """
    }
}
