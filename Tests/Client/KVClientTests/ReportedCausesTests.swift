import Testing

@testable import KVClient

@Suite("The log during an outage") struct ReportedCausesTests {
    @Test("each cause is reported once, whichever endpoint has it")
    func newCause() {
        var state = ReconcilerState(savedLease: nil) { _ in false }
        let errors = [("a", "refused"), ("b", "refused"), ("a", "certificate"), ("b", "refused")]
            .map { KVClientError(.unreachable, endpoint: $0.0, cause: $0.1) }
        for error in errors { state.fail(error) }
        #expect(state.keys.events == [.failed(errors[0]), .failed(errors[2])])
    }
}
