import MartletProcessSupport
import Testing

@Suite("How requests end", .needs(.python3), .serialized)
struct RequestEndingTests {
    private func check(_ scenario: String) throws {
        try PythonScript.check("cluster/endings.py", [scenario, PythonScript.programs])
    }

    @Test("a stopping member sends the rest of a response")
    func stopDuringGet() throws { try check("stop_during_get") }

    @Test("a stopping member waits for the rest of a request")
    func stopDuringPut() throws { try check("stop_during_put") }

    @Test("a stopping member waits for the body of a JSON request")
    func stopDuringJSONPut() throws { try check("stop_during_json_put") }

    @Test("an unknown JSON field is ignored, and logged once")
    func unknownField() throws { try check("unknown_field") }

    @Test("a waiter's deadline is logged under its user, and as no warning")
    func lockDeadline() throws { try check("lock_deadline") }

    @Test("an HTTP/2 body that contradicts its content-length resets the stream", .needs(.openssl))
    func wrongLength() throws { try check("wrong_length") }
}
