extension MemberDetails {
    /// The load that one user causes on a member from one address.
    public struct ClientUsage: Equatable, Sendable {
        /// The IP address; empty in the row that sums all clients beyond the table's capacity.
        public var address: String
        /// The user name; empty for unauthenticated clients.
        public var user: String
        /// Open connections. A request to the JSON gateway counts as one.
        public var connections: UInt64 = 0
        /// Messages received since the member started, or since the row was created.
        public var requests: UInt64 = 0
        /// The total size of the received messages.
        public var receivedBytes: UInt64 = 0
        /// The total size of the responses and watch events sent in the same period.
        public var sentBytes: UInt64 = 0
        /// Open watches.
        public var watches: UInt64 = 0
        /// Distinct leases that were renewed within about the last minute.
        public var leases: UInt64 = 0
        /// The bytes currently charged to the memory budget.
        public var memoryBytes: UInt64 = 0

        /// Creates a row with all counters at zero.
        public init(address: String, user: String) {
            self.address = address
            self.user = user
        }

        init(decoding message: ArraySlice<UInt8>) throws(WireError) {
            self.init(address: "", user: "")
            var reader = WireReader(message)
            while let tag = try reader.nextTag() {
                switch tag.fieldNumber {
                case 1: address = try MemberDetails.text(&reader, tag)
                case 2: user = try MemberDetails.text(&reader, tag)
                case 3: connections = try reader.readUInt64(tag)
                case 4: requests = try reader.readUInt64(tag)
                case 5: receivedBytes = try reader.readUInt64(tag)
                case 6: sentBytes = try reader.readUInt64(tag)
                case 7: watches = try reader.readUInt64(tag)
                case 8: leases = try reader.readUInt64(tag)
                case 9: memoryBytes = try reader.readUInt64(tag)
                default: try reader.skip(tag)
                }
            }
        }

        func append(field: UInt32, to message: inout [UInt8]) {
            var body: [UInt8] = []
            WireWriter.appendString(1, address, to: &body)
            WireWriter.appendString(2, user, to: &body)
            let numbers: [UInt64] = [
                connections, requests, receivedBytes, sentBytes, watches, leases, memoryBytes,
            ]
            for (field, number) in zip(UInt32(3)..., numbers) {
                WireWriter.appendUInt64(field, number, to: &body)
            }
            WireWriter.appendBytes(field, body[...], to: &message)
        }
    }

    private static let clientsRequestField: UInt32 = 1_000

    /// An encoded `StatusRequest` that also requests `clients`.
    public static var requestWithClients: [UInt8] {
        var message: [UInt8] = []
        WireWriter.appendBool(clientsRequestField, true, to: &message)
        return message
    }

    /// Returns whether an encoded `StatusRequest` requests `clients`.
    public static func asksForClients(_ request: ArraySlice<UInt8>) -> Bool {
        var reader = WireReader(request)
        while let tag = try? reader.nextTag() {
            if tag.fieldNumber == clientsRequestField { return (try? reader.readBool(tag)) == true }
            guard (try? reader.skip(tag)) != nil else { break }
        }
        return false
    }
}
