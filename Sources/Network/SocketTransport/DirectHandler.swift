import NIOCore

/// A channel's only handler, to which the channel passes received bytes directly, bypassing the
/// pipeline.
///
/// With the response written directly too, a single serializable range takes 11,420 instructions
/// instead of 13,670. The handler stays in the pipeline for all other events.
package protocol DirectHandler: AnyObject {
    /// Processes the bytes of one socket read.
    func received(_ bytes: ByteBuffer)
    /// Ends the read batch. It follows each `received`, unless that closed the channel.
    func readEnded()
    /// Returns whether the channel should keep reading. If not, the handler later requests a read
    /// through the pipeline.
    func shouldRead() -> Bool
}
