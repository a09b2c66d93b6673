import EtcdWire
import KVCore
import MartletBounds

/// The hub's deliveries, encoded and handed to the shell in order, a bounded number at a time.
struct WatchOutbox: ~Copyable {
    /// The new deliveries, to which the hub appends.
    var deliveries: [WatchDelivery] = []
    /// The older deliveries, in reverse order.
    private var sending: [WatchDelivery] = []

    /// The number of deliveries sent so far.
    private var sentCount: Int = 0
    /// The streams that fail once `sentCount` has reached a position, oldest first.
    private var endings: ArraySlice<Ending> = []

    private struct Ending {
        let stream: WatchStreamID
        let error: EtcdError
        let position: Int
    }

    /// Whether the last step left deliveries unsent.
    private(set) var isBacklogged: Bool = false

    var isEmpty: Bool { deliveries.isEmpty && sending.isEmpty && endings.isEmpty }

    func isEnding(_ stream: WatchStreamID) -> Bool { endings.contains { $0.stream == stream } }

    /// Fails a stream after all present deliveries.
    mutating func end(_ stream: WatchStreamID, with error: EtcdError) {
        let position: Int = sentCount + sending.count + deliveries.count
        endings.append(Ending(stream: stream, error: error, position: position))
    }

    mutating func sendSome(_ node: inout NodeState) {
        let portions: WatchWorkLimits = node.settings.workLimits.watches
        let header: ResponseHeader = node.responseHeader
        var count: Int = 0
        var bytes: Int = 0
        sendDueEndings(&node)
        while count < portions.sentMessages, bytes < portions.sentBytes {
            guard let delivery = takeOldest() else { break }
            let message: WatchMessage = delivery.encode(header, headBytes: portions.streamBytes)
            count += 1
            bytes += message.head.count
            node.effects.append(.watchResponse(delivery.stream, message))
            sentCount += 1
            if !endings.isEmpty { sendDueEndings(&node) }
        }
        node.budget.spend(Work.of(items: count, bytes: bytes), on: .watches)
        isBacklogged = !isEmpty
        if isBacklogged { Bound.watchMessages.reached() }
    }

    private mutating func sendDueEndings(_ node: inout NodeState) {
        while let ending = endings.first, ending.position <= sentCount {
            node.effects.append(.watchFailed(ending.stream, ending.error))
            endings = endings.count > 1 ? endings.dropFirst() : []
        }
    }

    private mutating func takeOldest() -> WatchDelivery? {
        if sending.isEmpty {
            swap(&sending, &deliveries)
            sending.reverse()
        }
        return sending.popLast()
    }
}
