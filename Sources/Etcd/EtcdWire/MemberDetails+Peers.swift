/// The nested messages of `MemberDetails`.
extension MemberDetails {
    /// A member's view of one of its peers.
    public struct Peer: Equatable, Sendable {
        /// The peer's member ID.
        public var id: UInt64 = 0
        /// The zone that the peer last announced; empty for none.
        public var zone: String = ""
        /// The leader priority that the peer last announced.
        public var leaderPriority: UInt64?
        /// The shortest of the last few round trips; nil until enough have been measured.
        public var roundTripMicroseconds: UInt64?
        /// The number of committed entries not yet on the peer's disk. Only the leader reports
        /// this.
        public var lagEntries: UInt64?
        /// The age of the oldest committed entry that is not yet on the peer's disk.
        public var lagMicroseconds: UInt64?
        /// Whether the peer is the leader, or has responded to it within an election timeout. A
        /// follower learns this once a second. Nil without a leader.
        public var isHeardByLeader: Bool?
        /// Whether the peer votes. `MemberList` also shows a voter that is still catching up as one.
        public var isVoter: Bool = false
        /// What the peer has last told this member, which it does once a second.
        package var erasure: Erasure?

        /// Creates a peer with only its member ID set.
        public init(id: UInt64) { self.id = id }

        init(decoding message: ArraySlice<UInt8>) throws(WireError) {
            var reader = WireReader(message)
            while let tag = try reader.nextTag() {
                switch tag.fieldNumber {
                case 1: id = try reader.readUInt64(tag)
                case 2: zone = try MemberDetails.text(&reader, tag)
                case 3: leaderPriority = try reader.readUInt64(tag)
                case 4: roundTripMicroseconds = try reader.readUInt64(tag)
                case 5: lagEntries = try reader.readUInt64(tag)
                case 6: lagMicroseconds = try reader.readUInt64(tag)
                case 7: isHeardByLeader = try reader.readBool(tag)
                case 8: isVoter = try reader.readBool(tag)
                case 9: erasure = try Erasure(decoding: try reader.readBytes(tag))
                default: try reader.skip(tag)
                }
            }
        }

        func append(field: UInt32, to message: inout [UInt8]) {
            var body: [UInt8] = []
            WireWriter.appendUInt64(1, id, to: &body)
            WireWriter.appendString(2, zone, to: &body)
            let heardFlag: UInt64? = isHeardByLeader.map { $0 ? 1 : 0 }
            let voterFlag: UInt64? = isVoter ? 1 : nil
            let numbers: [UInt64?] = [
                leaderPriority, roundTripMicroseconds, lagEntries, lagMicroseconds, heardFlag,
                voterFlag,
            ]
            for case (let field, let number?) in zip(UInt32(3)..., numbers) {
                WireWriter.appendPresentUInt64(field, number, to: &body)
            }
            erasure?.append(field: 9, to: &body)
            WireWriter.appendBytes(field, body[...], to: &message)
        }
    }

    /// How far a member has erased purged values from its files.
    package struct Erasure: Equatable, Sendable {
        package var appliedIndex: UInt64 = 0
        /// No purge up to `appliedIndex` and up to this revision has a value left in the files.
        package var revision: Int64 = 0
        /// Whether a full disk keeps the member from replacing its files.
        package var isDiskFull: Bool = false
        /// Whether its directory has the files that it set aside after a restore. No erasure removes them.
        package var keepsYieldedFiles: Bool = false

        package init(appliedIndex: UInt64, revision: Int64, isDiskFull: Bool) {
            self.appliedIndex = appliedIndex
            self.revision = revision
            self.isDiskFull = isDiskFull
        }

        init(decoding message: ArraySlice<UInt8>) throws(WireError) {
            var reader = WireReader(message)
            while let tag = try reader.nextTag() {
                switch tag.fieldNumber {
                case 1: appliedIndex = try reader.readUInt64(tag)
                case 2: revision = try reader.readInt64(tag)
                case 3: isDiskFull = try reader.readBool(tag)
                case 4: keepsYieldedFiles = try reader.readBool(tag)
                default: try reader.skip(tag)
                }
            }
        }

        func append(field: UInt32, to message: inout [UInt8]) {
            var body: [UInt8] = []
            WireWriter.appendPresentUInt64(1, appliedIndex, to: &body)
            WireWriter.appendInt64(2, revision, to: &body)
            WireWriter.appendBool(3, isDiskFull, to: &body)
            WireWriter.appendBool(4, keepsYieldedFiles, to: &body)
            WireWriter.appendBytes(field, body[...], to: &message)
        }
    }

    /// A member of a restore's source cluster that has not confirmed the fence.
    public struct UnfencedMember: Equatable, Sendable {
        /// The member's name in the source cluster.
        public var name: String = ""
        /// The member's first peer URL.
        public var peerURL: String = ""
        /// The outcome of the latest attempt to fence the member.
        public var reason: String = ""

        /// Creates a report.
        public init(name: String, peerURL: String, reason: String) {
            self.name = name
            self.peerURL = peerURL
            self.reason = reason
        }

        init(decoding message: ArraySlice<UInt8>) throws(WireError) {
            var reader = WireReader(message)
            while let tag = try reader.nextTag() {
                switch tag.fieldNumber {
                case 1: name = try MemberDetails.text(&reader, tag)
                case 2: peerURL = try MemberDetails.text(&reader, tag)
                case 3: reason = try MemberDetails.text(&reader, tag)
                default: try reader.skip(tag)
                }
            }
        }

        func append(field: UInt32, to message: inout [UInt8]) {
            var body: [UInt8] = []
            for (field, text) in zip(UInt32(1)..., [name, peerURL, reason]) {
                WireWriter.appendString(field, text, to: &body)
            }
            WireWriter.appendBytes(field, body[...], to: &message)
        }
    }
}
