/// The keys whose values a subscriber gets from rollouts.
package struct StagedKeys: Sendable {
    package var all: Set<[UInt8]> = []
    /// Those whose staged value differs from the stable one.
    package var changed: Set<[UInt8]> = []
    /// The revisions of those rollouts' records, in order.
    package var rollouts: [Int64] = []

    package init() {}
}
