import ArgumentParser
import EtcdMessages
import EtcdWire
import SwiftProtobuf

/// The kinds of request that a load can send.
enum Work: String, ExpressibleByArgument, CaseIterable {
    case put
    case range
    case serializableRange = "serializable-range"
    /// A transaction of four puts, without a condition.
    case txn
    case keepAlive = "keep-alive"
    /// A put that succeeds only if the key has the expected version, as Kubernetes writes.
    case compareAndPut = "compare-and-put"
    /// A range request for the first 500 keys.
    case page
    /// A range request that counts all keys.
    case count

    /// The gRPC method's path.
    var path: String {
        switch self {
        case .put: "/etcdserverpb.KV/Put"
        case .range, .serializableRange, .page, .count: "/etcdserverpb.KV/Range"
        case .txn, .compareAndPut: "/etcdserverpb.KV/Txn"
        case .keepAlive: "/etcdserverpb.Lease/LeaseKeepAlive"
        }
    }
}

/// Builds request messages for 16-byte keys and values of one size.
struct Requests {
    /// The number of distinct keys, numbered from 0.
    private let keyCount: Int
    private let valueBytes: Int
    /// Seeded, so that every run draws the same keys.
    private var random = SplitMix(state: 1)
    private var comparedCount: Int = 0

    /// Values are slices of these random bytes, so that they are incompressible.
    private static let noise: [UInt8] = {
        var random = SplitMix(state: 2)
        return (0..<1 << 20).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    }()

    init(keyCount: Int, valueBytes: Int) {
        precondition(keyCount > 0)
        self.keyCount = keyCount
        self.valueBytes = valueBytes
    }

    private func value(of key: Int) -> ArraySlice<UInt8> {
        let start = (key &* 8191) % (Self.noise.count - valueBytes)
        return Self.noise[start..<start + valueBytes]
    }

    /// `bench/` and ten digits.
    static func key(_ number: Int) -> [UInt8] {
        let digits = String(number)
        return Array(("bench/" + String(repeating: "0", count: 10 - digits.count) + digits).utf8)
    }

    /// Draws a random key number.
    mutating func drawKey() -> Int {
        guard keyCount > 1 else { return 0 }
        return Int(random.next() % UInt64(keyCount))
    }

    /// Builds one message for any kind of request except a renewal.
    mutating func message(for work: Work) -> [UInt8] {
        switch work {
        case .put: return put(drawKey())
        case .range, .serializableRange:
            var request = RangeRequest()
            request.key = Self.key(drawKey())[...]
            request.serializable = work == .serializableRange
            return encoded(request.encode(into:))
        case .txn: return transaction((0..<4).map { _ in drawKey() })
        case .keepAlive: preconditionFailure("a renewal requires a lease")
        case .compareAndPut: return compareAndPut()
        case .page, .count:
            var request = RangeRequest()
            request.key = Array("bench/".utf8)[...]
            request.rangeEnd = Array("bench0".utf8)[...]
            request.limit = work == .page ? 500 : 0
            request.countOnly = work == .count
            return encoded(request.encode(into:))
        }
    }

    /// Writes the keys in turn. They must not exist at the start, and must far outnumber the
    /// requests in flight, so that each has the version that is expected.
    private mutating func compareAndPut() -> [UInt8] {
        let (version, key) = comparedCount.quotientAndRemainder(dividingBy: keyCount)
        comparedCount += 1
        var request = Etcdserverpb_TxnRequest()
        request.compare = [
            .with {
                $0.key = .init(Self.key(key))
                $0.target = .version
                $0.version = Int64(version)
            }
        ]
        request.success = [
            .with {
                $0.requestPut.key = .init(Self.key(key))
                $0.requestPut.value = .init(value(of: key))
            }
        ]
        request.failure = [.with { $0.requestRange.key = .init(Self.key(key)) }]
        return Self.serialized(request)
    }

    /// A put of one key, under a lease unless that is 0.
    func put(_ key: Int, lease: Int64 = 0) -> [UInt8] {
        var request = PutRequest()
        request.key = Self.key(key)[...]
        request.value = value(of: key)
        request.lease = lease
        return encoded(request.encode(into:))
    }

    /// A transaction of puts. A duplicate key is replaced by the next one, because a transaction
    /// may write each key only once.
    func transaction(_ keys: [Int], lease: Int64 = 0) -> [UInt8] {
        var request = Etcdserverpb_TxnRequest()
        var written: Set<Int> = []
        for var key in keys {
            while !written.insert(key).inserted { key += 1 }
            var operation = Etcdserverpb_RequestOp()
            operation.requestPut.key = .init(Self.key(key))
            operation.requestPut.value = .init(value(of: key))
            operation.requestPut.lease = lease
            request.success.append(operation)
        }
        return Self.serialized(request)
    }

    /// All keys with their values.
    static var rangeOfAll: [UInt8] {
        var request = RangeRequest()
        request.key = [0]
        request.rangeEnd = [0]
        var bytes: [UInt8] = []
        request.encode(into: &bytes)
        return bytes
    }

    /// The method of `grant`.
    static let loginPath: String = "/etcdserverpb.Auth/Authenticate"

    static func login(_ user: String, password: String) -> [UInt8] {
        var request = Etcdserverpb_AuthenticateRequest()
        request.name = user
        request.password = password
        return serialized(request)
    }

    static let grantPath = "/etcdserverpb.Lease/LeaseGrant"

    static func grant(id: Int64, ttlSeconds: Int64) -> [UInt8] {
        var request = Etcdserverpb_LeaseGrantRequest()
        request.id = id
        request.ttl = ttlSeconds
        return serialized(request)
    }

    static func renewal(of lease: Int64) -> [UInt8] {
        var request = LeaseKeepAliveRequest()
        request.id = lease
        var bytes: [UInt8] = []
        request.encode(into: &bytes)
        return bytes
    }

    static func watch(key: Int) -> [UInt8] {
        var request = Etcdserverpb_WatchRequest()
        request.createRequest.key = .init(Self.key(key))
        return serialized(request)
    }

    private static func serialized(_ message: some SwiftProtobuf.Message) -> [UInt8] {
        // Serializing these messages cannot fail.
        (try? message.serializedBytes()) ?? []
    }

    private func encoded(_ encode: (inout [UInt8]) -> Void) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(valueBytes + 64)
        encode(&bytes)
        return bytes
    }
}

/// The generator SplitMix64 (Steele, Lea and Flood, OOPSLA 2014).
struct SplitMix: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var mixed = state
        mixed = (mixed ^ (mixed >> 30)) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return mixed ^ (mixed >> 31)
    }
}

/// Reads response fields in place, which is cheaper than decoding the generated messages.
enum Answers {
    /// Whether a `LeaseKeepAliveResponse` has a positive TTL.
    static func isRenewed(_ message: [UInt8]) -> Bool {
        var reader = WireReader(message[...])
        do {
            while let tag = try reader.nextTag() {
                if tag.fieldNumber == 3 { return try reader.readInt64(tag) > 0 }
                try reader.skip(tag)
            }
        } catch {}
        return false
    }
}
