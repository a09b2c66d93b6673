import Glibc
import NIOCore
import Testing

@testable import MartletSocketTransport

@Suite("Address families")
struct AddressTests {
    private func listen(
        _ host: String, without family: NIOBSDSocket.ProtocolFamily? = nil
    ) throws -> [String?] {
        try ListenAddress.all(host: host, port: 1) { $0.protocol == family ? EAFNOSUPPORT : 0 }
            .map(\.ipAddress)
    }

    @Test("listeners use the families that the machine has") func listeners() throws {
        #expect(try listen("localhost") == ["127.0.0.1", "::1"])
        #expect(try listen("localhost", without: .inet6) == ["127.0.0.1"])
        #expect(try listen("localhost", without: .inet) == ["::1"])
        #expect(try listen("::") == ["::"])
        #expect(try listen("::", without: .inet6) == ["0.0.0.0"])
        #expect(try listen("0.0.0.0") == ["0.0.0.0"])
        #expect(throws: IOError.self) { try listen("::1", without: .inet6) }
    }

    @Test("URLs are compared by address, port and scheme") func comparison() {
        func compare(
            _ a: String, _ b: String, port: Int = 1, isSecure: Bool = false
        ) -> ResolvableURL.Comparison {
            ResolvableURL.compare(
                [.init(host: a, port: 1, isSecure: false)],
                [.init(host: b, port: port, isSecure: isSecure)])
        }
        #expect(compare("localhost", "127.0.0.1") == .equal)
        #expect(compare("::1", "0:0:0:0:0:0:0:1") == .equal)
        #expect(compare("::ffff:127.0.0.1", "127.0.0.1") == .equal)
        #expect(compare("No..Host", "no..host") == .equal)
        #expect(compare("localhost", "127.0.0.2") == .different)
        #expect(compare("localhost", "127.0.0.1", port: 2) == .different)
        #expect(compare("localhost", "127.0.0.1", isSecure: true) == .different)
        #expect(![.equal, .different].contains(compare("no..host", "127.0.0.1")))
    }

    @Test("an unavailable address family does not hide a refused connection") func refusal() throws
    {
        let address = try SocketAddress(ipAddress: "127.0.0.1", port: 1)
        func isRefusal(_ codes: Int32...) -> Bool {
            ConnectError(failures: codes.map { (address, IOError(errnoCode: $0, reason: "")) })
                .isRefusal
        }
        #expect(isRefusal(EADDRNOTAVAIL, ECONNREFUSED))
        #expect(!isRefusal(EADDRNOTAVAIL))
        #expect(!isRefusal(ETIMEDOUT, ECONNREFUSED))
    }
}
