import MartletDurableLog
import MartletRaftCore

/// A member's data directory, with two images of each sector: the page cache's and the durable one.
///
/// In a crash, each unsynced sector is independently kept, dropped or garbled. File sizes and names
/// are persisted independently too.
struct SimulatedDisk: Disk {
    static let sectorBytes = 512

    fileprivate struct File {
        var bytes: [UInt8] = []
        /// The durable contents of the sectors that may differ from `bytes`.
        var unsynced: [Int: [UInt8]] = [:]
        /// The sectors that a failed sync marked clean without writing them. No later sync writes
        /// them.
        var forgotten: [Int: [UInt8]] = [:]
        var durableCount = 0
    }
    private enum NameChange {
        case link(String, Int)
        case rename(String, String, Int)
        case unlink(String)
    }

    private var files: [Int: File] = [:]
    private var names: [String: Int] = [:]
    private var durableNames: [String: Int] = [:]
    /// The directory changes since the last directory sync, in order.
    private var unsyncedNames: [NameChange] = []
    /// The deleted files that the process still writes through an open descriptor.
    private var unlinked: Set<String> = []
    private var nextFile = 0
    private var random: RandomStream

    /// The number of mutating calls so far, including failed ones.
    private(set) var callCount = 0
    /// The power fails in the middle of the call with this number.
    var powerFailsAtCall = Int.max
    /// The call with this number fails. If it is a sync, none of its data becomes durable.
    var failsAtCall = Int.max
    /// How a power failure affects the interrupted call and the unsynced data.
    var tear = Tear()
    /// Whether the power failed in the middle of a call.
    private(set) var hasLostPower = false
    /// The number of calls per million that fail.
    var failuresPerMillion: UInt64 = 0
    /// Whether every write fails for lack of space, even an overwrite, as on a copy-on-write file
    /// system.
    var isFull = false
    /// The maximum total size of all files. Space that a file has allocated stays usable.
    var capacity = Int.max
    /// The unit that the device garbles as a whole, including any synced sectors in it.
    var physicalSectorBytes: Int = SimulatedDisk.sectorBytes
    var usedBytes: Int { names.values.reduce(0) { $0 + files[$1]!.bytes.count } }

    init(random: RandomStream) { self.random = random }

    /// The effect of a power failure on the data in flight.
    struct Tear: Equatable, Sendable {
        enum Fate: CaseIterable, Sendable {
            case kept
            case dropped
            case garbled
        }
        /// How much of the interrupted call completes, in eighths.
        var eighths = 4
        /// The fate of all unsynced sectors and names, or nil to draw one for each.
        var fate: Fate?
    }

    // MARK: - Fault injection

    private mutating func call(_ name: String, _ file: String) throws(DiskError) {
        if hasLostPower { throw failure(name, file, "the power failed") }
        callCount += 1
        if callCount >= powerFailsAtCall {
            hasLostPower = true
        } else if callCount == failsAtCall {
            throw failure(name, file, "planted")
        } else if failuresPerMillion > 0, random.next(in: 0..<1_000_000) < failuresPerMillion {
            throw failure(name, file, "planted")
        }
    }

    private func failure(_ name: String, _ file: String, _ reason: String) -> DiskError {
        DiskError(kind: .system(5), call: name, file: file, reason: reason)
    }

    private func checkPower(_ name: String, _ file: String) throws(DiskError) {
        if hasLostPower { throw failure(name, file, "the power failed") }
    }

    // MARK: - Disk

    mutating func list() throws(DiskError) -> [String] { names.keys.sorted() }

    mutating func byteCount(of file: String) throws(DiskError) -> Int? {
        names[file].map { files[$0]!.bytes.count }
    }

    mutating func read(_ file: String, offset: Int, byteCount: Int) throws(DiskError) -> [UInt8] {
        guard let id = names[file] else {
            throw DiskError(kind: .missing, call: "read", file: file, reason: "no such file")
        }
        let bytes = files[id]!.bytes
        guard offset + byteCount <= bytes.count else {
            throw DiskError(
                kind: .tooShort, call: "read", file: file, reason: "unexpected end of file")
        }
        return Array(bytes[offset..<offset + byteCount])
    }

    mutating func create(_ file: String, byteCount: Int) throws(DiskError) {
        try call("create", file)
        if !isFull, let id = names[file], files[id]!.bytes.count == byteCount {
            return try overwrite(file, id)
        }
        nextFile += 1
        let former = names[file].map { files[$0]!.bytes.count } ?? 0
        if isFull || byteCount > capacity - (capacity < .max ? usedBytes - former : 0) {
            files[nextFile] = File()
            link(file, nextFile)
            throw noSpace("create", file)
        }
        // A power failure here leaves a file of any size, because the call's own sync did not
        // finish.
        let allocated = hasLostPower ? byteCount * tear.eighths / 8 : byteCount
        files[nextFile] = File(
            bytes: [UInt8](repeating: 0, count: allocated), durableCount: allocated)
        link(file, nextFile)
        try checkPower("create", file)
    }

    /// Overwrites an existing file with zeroes. Production code syncs this in chunks.
    private mutating func overwrite(_ file: String, _ id: Int) throws(DiskError) {
        let size = files[id]!.bytes.count
        let written = hasLostPower ? size * tear.eighths / 8 : size
        store([UInt8](repeating: 0, count: written)[...], at: 0, in: id)
        try checkPower("create", file)
        files[id]!.unsynced.removeAll(keepingCapacity: true)
        files[id]!.durableCount = size
    }

    private func noSpace(_ name: String, _ file: String) -> DiskError {
        DiskError(kind: .noSpace, call: name, file: file, reason: "no space left on device")
    }

    private mutating func link(_ file: String, _ id: Int) {
        names[file] = id
        unsyncedNames.append(.link(file, id))
    }

    mutating func write(_ file: String, offset: Int, bytes: [UInt8]) throws(DiskError) {
        try call("write", file)
        if names[file] == nil {
            if unlinked.contains(file) { return }
            guard offset == 0 else {
                throw DiskError(kind: .missing, call: "open", file: file, reason: "no such file")
            }
            nextFile += 1
            files[nextFile] = File()
            link(file, nextFile)
        }
        var written = bytes.count
        if hasLostPower { written = bytes.count * tear.eighths / 8 }
        if isFull { written = min(written, random.index(bytes.count + 1)) }
        let missing = missingSpace(for: offset + bytes.count, in: names[file]!)
        if missing > 0 { written = max(0, min(written, bytes.count - missing)) }
        store(bytes[..<written], at: offset, in: names[file]!)
        try checkPower("write", file)
        if isFull || missing > 0 { throw noSpace("write", file) }
    }

    /// Returns the bytes of disk space that are missing to grow a file to this size.
    private func missingSpace(for size: Int, in id: Int) -> Int {
        guard capacity < .max else { return 0 }
        let growth = size - files[id]!.bytes.count
        return growth > 0 ? growth - max(0, capacity - usedBytes) : 0
    }

    private mutating func store(_ bytes: ArraySlice<UInt8>, at offset: Int, in id: Int) {
        guard !bytes.isEmpty else { return }
        let end = offset + bytes.count
        if files[id]!.bytes.count < end {
            let missing = end - files[id]!.bytes.count
            files[id]!.bytes.append(contentsOf: repeatElement(0, count: missing))
        }
        for sector in offset / Self.sectorBytes...(end - 1) / Self.sectorBytes
        where files[id]!.unsynced[sector] == nil {
            files[id]!.unsynced[sector] =
                files[id]!.forgotten.removeValue(forKey: sector)
                ?? files[id]!.content(ofSector: sector)
        }
        files[id]!.bytes.replaceSubrange(offset..<end, with: bytes)
    }

    mutating func sync(_ file: String) throws(DiskError) {
        guard let id = names[file] else {
            if unlinked.contains(file) { return }
            throw DiskError(kind: .missing, call: "sync", file: file, reason: "no such file")
        }
        do throws(DiskError) {
            try call("sync", file)
        } catch {
            // The pages are now marked clean, although some never reached the disk (ATC '20).
            let losesAll = callCount == failsAtCall
            for sector in files[id]!.unsynced.keys.sorted()
            where losesAll || random.chance(500) {
                files[id]!.forgotten[sector] = files[id]!.unsynced[sector]
            }
            files[id]!.unsynced.removeAll(keepingCapacity: true)
            throw error
        }
        try checkPower("sync", file)
        files[id]!.unsynced.removeAll(keepingCapacity: true)
        files[id]!.durableCount = files[id]!.bytes.count
    }

    mutating func rename(_ file: String, to name: String) throws(DiskError) {
        guard let id = names[file] else {
            throw DiskError(kind: .missing, call: "rename", file: file, reason: "no such file")
        }
        try call("rename", file)
        names[file] = nil
        names[name] = id
        unsyncedNames.append(.rename(file, name, id))
        try checkPower("rename", file)
    }

    mutating func remove(_ file: String) throws(DiskError) {
        try call("remove", file)
        unlinked.remove(file)
        guard names.removeValue(forKey: file) != nil else { return }
        unsyncedNames.append(.unlink(file))
        try checkPower("remove", file)
    }

    /// Another process does this, so it is none of the member's calls and cannot fail.
    mutating func deleteTemporaryFiles() {
        for file in names.keys.sorted() where file.hasSuffix(".tmp") {
            names[file] = nil
            unsyncedNames.append(.unlink(file))
        }
    }

    mutating func syncDirectory() throws(DiskError) {
        try call("sync directory", ".")
        try checkPower("sync directory", ".")
        durableNames = names
        unsyncedNames.removeAll(keepingCapacity: true)
        let used = Set(names.values)
        for id in files.keys.sorted() where !used.contains(id) { files[id] = nil }
    }

    // MARK: - Power failure and corruption

    /// Cancels a planned power failure, because only the process has ended.
    mutating func endPowerFailure() {
        hasLostPower = false
        powerFailsAtCall = .max
    }

    /// Simulates a power failure, drawing from another random stream.
    mutating func crash(drawingFrom stream: RandomStream) {
        random = stream
        crash()
    }

    /// Simulates a power failure: unsynced data is kept, dropped or garbled.
    mutating func crash() {
        crashNames()
        for id in Set(names.values).sorted() {
            files[id]!.crash(tear, physicalSectorBytes: physicalSectorBytes, random: &random)
        }
        hasLostPower = false
        powerFailsAtCall = .max
        tear = Tear()
        isFull = false
    }

    private mutating func crashNames() {
        names = durableNames
        // Most file systems persist a prefix of the directory changes, but some persist any subset.
        let inOrder = random.chance(500)
        let kept = random.index(unsyncedNames.count + 1)
        for (position, change) in unsyncedNames.enumerated() {
            let survives =
                switch tear.fate {
                case .kept: true
                case .dropped, .garbled: false
                case nil: inOrder ? position < kept : random.chance(500)
                }
            guard survives else { continue }
            switch change {
            case .link(let file, let id): names[file] = id
            case .rename(let file, let name, let id):
                if names[file] == id { names[file] = nil }
                names[name] = id
            case .unlink(let file): names[file] = nil
            }
        }
        durableNames = names
        unsyncedNames.removeAll()
    }

    /// What can happen to a file, apart from a power failure.
    enum Damage: CaseIterable {
        case deleted, emptied, zeroed, cutShort, flipped
    }

    /// Damages a file as another process would.
    ///
    /// - Parameter isOpen: Whether the process is writing it.
    mutating func damage(_ file: String, _ damage: Damage, isOpen: Bool = false) {
        guard let id = names[file] else { return }
        let size: Int = files[id]!.bytes.count
        switch damage {
        case .deleted:
            if isOpen { unlinked.insert(file) }
            names[file] = nil
            unsyncedNames.append(.unlink(file))
        case .emptied: files[id]!.bytes = []
        case .zeroed: files[id]!.bytes = [UInt8](repeating: 0, count: size)
        case .cutShort where size > 0: files[id]!.bytes.removeLast(1 + random.index(size))
        case .flipped where size > 0: files[id]!.bytes[random.index(size)] ^= 1
        case .cutShort, .flipped: break
        }
        files[id]!.durableCount = min(files[id]!.durableCount, files[id]!.bytes.count)
    }

    /// Permanently corrupts a synced sector: flips a bit, zeroes it, or replaces it with another
    /// sector.
    mutating func corrupt(_ file: String, sector: Int) {
        guard let id = names[file] else { return }
        let start = sector * Self.sectorBytes
        let end = min(start + Self.sectorBytes, files[id]!.bytes.count)
        guard start < end else { return }
        switch random.index(3) {
        case 0: files[id]!.bytes[start + random.index(end - start)] ^= 1 << UInt8(random.index(8))
        case 1: for position in start..<end { files[id]!.bytes[position] = 0 }
        default:
            let other = random.index(files[id]!.bytes.count / Self.sectorBytes + 1)
            let content = files[id]!.content(ofSector: other)
            for position in start..<end {
                files[id]!.bytes[position] =
                    position - start < content.count ? content[position - start] : 0
            }
        }
    }
}

extension SimulatedDisk.File {
    func content(ofSector sector: Int) -> [UInt8] {
        let start = sector * SimulatedDisk.sectorBytes
        let end = min(start + SimulatedDisk.sectorBytes, bytes.count)
        return start < end ? Array(bytes[start..<end]) : []
    }

    mutating func crash(
        _ tear: SimulatedDisk.Tear, physicalSectorBytes: Int, random: inout RandomStream
    ) {
        let fate: SimulatedDisk.Tear.Fate? = tear.fate
        for (sector, content) in forgotten where unsynced[sector] == nil {
            unsynced[sector] = content
        }
        let keepsAll = fate == .kept || (fate == nil && random.chance(200))
        for sector in unsynced.keys.sorted() {
            let drawn = random.pick(SimulatedDisk.Tear.Fate.allCases) ?? .kept
            let chosen = fate ?? (keepsAll ? .kept : drawn)
            let fate = forgotten[sector] != nil ? .dropped : chosen
            let start = sector * SimulatedDisk.sectorBytes
            let end = min(start + SimulatedDisk.sectorBytes, bytes.count)
            guard start < end else { continue }
            switch fate {
            case .kept: break
            case .dropped:
                let old = unsynced[sector]!
                for position in start..<end {
                    bytes[position] = position - start < old.count ? old[position - start] : 0
                }
            case .garbled:
                let first: Int = start - start % physicalSectorBytes
                for position in first..<min(first + physicalSectorBytes, bytes.count) {
                    bytes[position] = UInt8(random.index(256))
                }
            }
        }
        if bytes.count > durableCount, !keepsAll {
            let unsyncedCount = bytes.count - durableCount
            let kept = durableCount + (fate == nil ? random.index(unsyncedCount + 1) : 0)
            bytes.removeLast(bytes.count - kept)
        }
        durableCount = bytes.count
        unsynced.removeAll()
        forgotten.removeAll()
    }
}
