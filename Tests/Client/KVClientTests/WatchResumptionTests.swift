import EtcdMessages
import Testing

@testable import KVClient

@Suite("Watch resumption")
struct WatchResumptionTests {
    private func response(
        revision: Int64, _ change: (inout Etcdserverpb_WatchResponse) -> Void = { _ in }
    ) -> Etcdserverpb_WatchResponse {
        var response = Etcdserverpb_WatchResponse()
        response.header.revision = revision
        change(&response)
        return response
    }

    private func event(_ modRevision: Int64) -> Etcd.Event {
        var event = Etcd.Event()
        event.kv.modRevision = modRevision
        return event
    }

    @Test("a watch of future changes records its start revision before the first event")
    func fromNow() {
        var resumption = WatchResumption(startRevision: 0)
        #expect(
            resumption.take(response(revision: 7) { $0.created = true })
                == .established(revision: 7))
        #expect(resumption.nextRevision == 8)
    }

    @Test("a watch resumes after its last event, not after the server's revision")
    func behindEvents() {
        var resumption = WatchResumption(startRevision: 3)
        let step = resumption.take(response(revision: 90) { $0.events = [event(3), event(5)] })
        #expect(step == .deliver(.events([event(3), event(5)], revision: 90)))
        #expect(resumption.nextRevision == 6)
    }

    @Test("re-creating a watch after an interruption keeps its position")
    func reestablished() {
        var resumption = WatchResumption(startRevision: 6)
        _ = resumption.take(response(revision: 90) { $0.created = true })
        #expect(resumption.nextRevision == 6)
    }

    @Test("a progress notification never moves the position backwards")
    func progress() {
        var resumption = WatchResumption(startRevision: 6)
        #expect(resumption.take(response(revision: 9)) == .deliver(.progress(revision: 9)))
        #expect(resumption.take(response(revision: 4)) == .nothing)
        #expect(resumption.nextRevision == 10)
    }

    @Test("a compaction is reported as such, and any other cancellation as a rejection")
    func ends() {
        var resumption = WatchResumption(startRevision: 2)
        let compacted = response(revision: 9) {
            $0.canceled = true
            $0.compactRevision = 5
        }
        #expect(resumption.take(compacted) == .ended(.compacted(revision: 5)))
        let refused = response(revision: 9) {
            $0.created = true
            $0.canceled = true
            $0.cancelReason = "no"
        }
        #expect(resumption.take(refused) == .refused("no"))
    }

    private func header(_ id: UInt64, term: UInt64, _ revision: Int64) -> Etcd.ResponseHeader {
        var header = Etcd.ResponseHeader()
        header.clusterID = id
        header.raftTerm = term
        header.revision = revision
        return header
    }

    @Test("a different cluster ID, or a lower revision or term, indicates a rebuilt cluster")
    func rebuilt() {
        var seen = SeenCluster()
        #expect(seen.admits(header(1, term: 1, 1)))
        seen.add(header(1, term: 3, 90))
        seen.add(header(1, term: 3, 80))
        #expect(seen.admits(header(1, term: 3, 90)) && seen.admits(header(1, term: 4, 95)))
        #expect(seen.contradiction(header(1, term: 3, 89)) == "its revision is 89 and was 90")
        #expect(seen.contradiction(header(2, term: 3, 95)) == "its ID is 2 and was 1")
        #expect(seen.contradiction(header(1, term: 2, 95)) == "its term is 2 and was 3")
    }
}
