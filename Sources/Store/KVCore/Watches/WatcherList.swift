/// All watchers of a hub, with a cursor that visits each once while others are added and removed.
///
/// The unvisited watchers come first, and the order is deterministic.
struct WatcherList: ~Copyable {
    private var watchers: [Watcher] = []
    private var unvisitedCount: Int = 0

    /// Adds a watcher, which the current pass of the cursor does not visit.
    mutating func add(_ watcher: Watcher) {
        watcher.listSlot = watchers.count
        watchers.append(watcher)
    }

    mutating func remove(_ watcher: Watcher) {
        if watcher.listSlot < unvisitedCount {
            unvisitedCount -= 1
            move(watcher, to: unvisitedCount)
        }
        move(watcher, to: watchers.count - 1)
        watchers.removeLast()
    }

    /// Starts the cursor again.
    mutating func rewind() { unvisitedCount = watchers.count }

    var isVisited: Bool { unvisitedCount == 0 }

    /// The next unvisited watcher.
    mutating func next() -> Watcher? {
        guard unvisitedCount > 0 else { return nil }
        unvisitedCount -= 1
        return watchers[unvisitedCount]
    }

    private mutating func move(_ watcher: Watcher, to slot: Int) {
        watchers[slot].listSlot = watcher.listSlot
        watchers.swapAt(watcher.listSlot, slot)
        watcher.listSlot = slot
    }
}
