import EtcdMessages
import EtcdWire
import Foundation
import MartletJSONCoding
import MartletProcessSupport
import MartletTestSupport
import SwiftProtobuf
import Testing

@testable import EtcdJSON

/// Compares the table-driven transcoder with the code that SwiftProtobuf generates.
@Suite("JSON transcoding compared with SwiftProtobuf")
struct TranscodingTests {
    private static let names = MessageName.allCases.filter {
        ![.peerStatus, .unfencedMember, .clientUsage, .erasureStatus].contains($0)
    }

    private func generated(_ name: MessageName) throws -> any Message.Type {
        try #require(generatedMessages.first { $0.protoMessageName == name.shape.name })
    }

    private func json(_ name: MessageName, _ message: [UInt8]) throws -> [UInt8] {
        var text: [UInt8] = []
        try name.appendJSON(message[...], to: &text)
        return text
    }

    @Test("the field table has every generated message") func completeness() {
        let generated = generatedMessages.map { $0.protoMessageName }
        #expect(Self.names.map(\.shape.name).sorted() == generated.sorted())
    }

    @Test("every RPC except the health checks has a request and a response message") func methods()
    {
        for method in RPCMethod.allCases {
            #expect((method.messageNames == nil) == method.path.hasPrefix("/grpc.health"))
        }
    }

    @Test("the transcoder writes the same JSON as SwiftProtobuf", arguments: names)
    func writing(name: MessageName) throws {
        let type = try generated(name)
        var random = Seeded(seed: UInt64(name.rawValue))
        var options = JSONEncodingOptions()
        options.preserveProtoFieldNames = true
        for _ in 0..<200 {
            let message = random.message(name)
            let theirs: [UInt8] = try type.init(serializedBytes: message)
                .jsonUTF8Bytes(options: options)
            let ours = try json(name, message)
            #expect(text(ours) == text(theirs))
        }
    }

    /// Normalizes the escape of DEL, which the two encoders write differently.
    private func text(_ json: [UInt8]) -> String {
        String(decoding: json, as: UTF8.self).replacing("\\u007f", with: "\u{7f}")
            .replacing("\\u007F", with: "\u{7f}")
    }

    @Test("the transcoder reads SwiftProtobuf's JSON, in snake or camel case", arguments: names)
    func reading(name: MessageName) throws {
        func check<Generated: Message>(_ type: Generated.Type) throws {
            var random = Seeded(seed: UInt64(name.rawValue))
            for round in 0..<200 {
                let message = try type.init(serializedBytes: random.message(name))
                var options = JSONEncodingOptions()
                options.preserveProtoFieldNames = round % 2 == 0
                options.alwaysPrintEnumsAsInts = round % 3 == 0
                options.alwaysPrintInt64sAsNumbers = round % 5 == 0
                let text: [UInt8] = try message.jsonUTF8Bytes(options: options)
                let ours = try name.messages(inJSON: text, maxCount: 1)
                let read = try type.init(serializedBytes: try #require(ours.first))
                #expect(
                    read.isEqualTo(message: message), "\(String(decoding: text, as: UTF8.self))")
            }
        }
        try check(try generated(name))
    }

    @Test("Martlet's additional status fields are transcoded after etcd's")
    func additions() throws {
        var details = MemberDetails()
        details.version = "1.0"
        details.wallClockMicroseconds = 1 << 60
        details.dataDirectory = "/data"
        details.leaderPriority = 0
        details.peers = [MemberDetails.Peer(id: 7)]
        (details.peers[0].zone, details.peers[0].leaderPriority) = ("far", 0)
        (details.peers[0].lagEntries, details.peers[0].lagMicroseconds) = (0, 0)
        details.unfencedMembers = [.init(name: "n", peerURL: "u", reason: "r")]
        var message: [UInt8] = []
        WireWriter.appendString(2, "3.5.0", to: &message)
        details.append(to: &message)
        let text =
            #"{"version":"3.5.0","martletVersion":"1.0","clockMicroseconds":"1152921504606846976","#
            + #""dataDirectory":"/data","leaderPriority":"0","peers":[{"ID":"7","zone":"far","#
            + #""leaderPriority":"0","lagEntries":"0","lagMicroseconds":"0"}],"#
            + #""unfencedMembers":[{"name":"n","peerURL":"u","reason":"r"}]}"#
        #expect(try String(decoding: json(.statusResponse, message), as: UTF8.self) == text)
        let read = try MessageName.statusResponse.messages(inJSON: Array(text.utf8), maxCount: 1)
        #expect(read.map { Array($0) } == [message])
        #expect(try MemberDetails(decoding: message[...]) == details)
    }

    @Test("a message streamed in pieces yields the same JSON", arguments: [1, 2, 7, 100])
    func pieces(size: Int) throws {
        var random = Seeded(seed: UInt64(size))
        for round in 0..<200 {
            let name: MessageName = round < 100 ? .rangeResponse : .txnResponse
            let message = random.message(name)
            var pieces = StreamingTranscoder(name)
            var text: [UInt8] = []
            for start in stride(from: 0, to: message.count, by: size) {
                let end = min(start + size, message.count)
                try pieces.append(Array(message[start..<end]), to: &text)
            }
            try pieces.end(to: &text)
            #expect(try text == json(name, message))
        }
    }

    @Test("a truncated streamed message is an error") func cutPieces() throws {
        var pieces = StreamingTranscoder(.rangeResponse)
        var text: [UInt8] = []
        try pieces.append([0x12, 0x00, 0x12, 0x05, 0x0a], to: &text)
        #expect(throws: WireError.truncated) { try pieces.end(to: &text) }
    }

    @Test(
        "fields that are out of order, repeated or in the same oneof are rejected",
        arguments: [
            (MessageName.putRequest, [0x18, 0x01, 0x0a, 0x01, 0x61] as [UInt8]),
            (.putRequest, [0x18, 0x01, 0x18, 0x02]), (.compare, [0x20, 0x01, 0x28, 0x01]),
        ])
    func disorder(name: MessageName, message: [UInt8]) {
        #expect(throws: WireError.self) { try json(name, message) }
    }

    @Test("the field table is up to date with the .proto files", .needs(.python3)) func table()
        throws
    {
        let root = Repository.root
        let script = Process()
        script.executableURL = root.appending(path: "Scripts/generate-fields.py")
        script.arguments = ["--check"]
        try script.run()
        script.waitUntilExit()
        #expect(script.terminationStatus == 0, "run Scripts/generate-fields.py")
    }
}
