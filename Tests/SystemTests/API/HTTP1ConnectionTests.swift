import Testing

@Suite("HTTP/1 connections", .needs(.python3), .serialized)
struct HTTP1ConnectionTests {
    @Test(
        "both servers treat a connection as etcd and Consul do", arguments: ["gateway", "agent"])
    func contract(server: String) throws {
        try PythonScript.check("http1/contract.py", [server, PythonScript.programs])
    }
}
