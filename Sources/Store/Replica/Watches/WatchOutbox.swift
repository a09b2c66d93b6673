import Bounds
import EtcdWire
import KVCore

/// The hub's deliveries, encoded and handed to the shell in order, a bounded number at a time.
struct WatchOutbox: ~Copyable {
    /// The new deliveries, to which the hub appends.
    var deliveries: [WatchDelivery] = []
    /// The older deliveries, in reverse order.
    private var sending: [WatchDelivery] = []

    /// Whether the last step left deliveries unsent.
    private(set) var isBacklogged: Bool = false

    var isEmpty: Bool { deliveries.isEmpty && sending.isEmpty }

    mutating func sendSome(_ node: inout NodeState) {
        let portions: WatchWorkLimits = node.settings.workLimits.watches
        let header: ResponseHeader = node.responseHeader
        var (count, bytes): (Int, Int) = (0, 0)
        while count < portions.sentMessages, bytes < portions.sentBytes {
            guard let delivery = takeOldest() else { break }
            let message: WatchMessage = delivery.encode(header, headBytes: portions.streamBytes)
            count += 1
            bytes += message.head.count
            node.effects.append(.watchResponse(delivery.stream, message))
        }
        node.budget.spend(Work.of(items: count, bytes: bytes), on: .watches)
        isBacklogged = !isEmpty
        if isBacklogged { Bound.watchMessages.reached() }
    }

    private mutating func takeOldest() -> WatchDelivery? {
        if sending.isEmpty {
            swap(&sending, &deliveries)
            sending.reverse()
        }
        return sending.popLast()
    }
}
