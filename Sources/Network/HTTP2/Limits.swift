/// The limits on the memory and work that a peer can cause on one connection. The defaults suit a
/// server: each is generous for a well-behaved client and small for the process.
public struct HTTP2Limits: Sendable {
    /// The maximum number of streams that the peer may have open. It is advertised in SETTINGS.
    public var maximumConcurrentStreams = 100_000
    /// The maximum size of a received gRPC message in bytes, without its prefix.
    public var maximumMessageBytes = 2_097_152
    /// The advertised maximum size of a header list, counted as in RFC 9113 section 6.5.2. A
    /// request with a larger one is rejected.
    public var maximumHeaderListBytes = 65_536
    /// The largest header list that is still decoded, to preserve the connection's compression
    /// state. A larger one ends the connection.
    public var decodedHeaderListBytes = 1_048_576
    /// The maximum number of CONTINUATION frames in one header block.
    public var maximumContinuations = 80
    /// The advertised flow-control window of each stream, in bytes.
    public var streamReceiveWindowBytes = 1_048_576
    /// The flow-control window of the whole connection, in bytes.
    public var connectionReceiveWindowBytes = 16_777_216
    /// The maximum total size of one connection's incomplete messages.
    public var maximumAssemblyBytes = 67_108_864
    /// The maximum DATA bytes buffered for one write. The rest waits in the streams' queues.
    public var outboundBatchBytes = 1_048_576
    /// A stream whose send queue exceeded this size is reported as drained when it falls back to
    /// it.
    public var drainedBytes = 32_768
    /// The number of control frames (PING, SETTINGS, PRIORITY, WINDOW_UPDATE, empty DATA, frames on
    /// closed streams) accepted in a burst. A busy etcdctl watch sends about 800 PINGs a second.
    public var controlFrameBurst = 20_000
    /// The sustained rate of accepted control frames. Each DATA frame sent allows one more.
    public var controlFramesPerSecond = 10_000
    /// The number of streams that the peer may reset in a burst ("rapid reset", CVE-2023-44487).
    public var streamResetBurst = 20_000
    /// The sustained rate of accepted stream resets.
    public var streamResetsPerSecond = 5_000

    /// Creates the default limits.
    public init() {}
}
