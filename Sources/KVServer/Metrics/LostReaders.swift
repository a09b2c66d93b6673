import EtcdWire
import KVCore

/// Counts the processes whose trace has outlasted their status; see `KVRollouts.StatusPublisher`. It
/// reads only what tells the two apart, because parsing the records would hold up the event loop.
enum LostReaders {
    typealias Read = (_ start: [UInt8], _ end: [UInt8], _ limit: Int64) -> [KeyVersion]

    /// The readers beyond this many keys of each kind are not counted.
    private static let maxKeys: Int64 = 20_000
    private static let maxKeyBytes: Int = 4 << 20
    private static let slash: UInt8 = UInt8(ascii: "/")
    private static let applications: [UInt8] = ReservedKeys.start + "apps/".utf8
    private static let traceEnd: [UInt8] = Array("trace)".utf8)
    /// Those before the part in which a status and its trace differ.
    private static let separators: [UInt8] = Array("#:".utf8)

    static func count(read: Read) -> UInt64 {
        UInt64(lostNamedReaders(read).union(lostInstances(read)).count)
    }

    /// The leases of their traces.
    private static func lostNamedReaders(_ read: Read) -> Set<Int64> {
        var lost: Set<Int64> = []
        var alive: Set<Int64> = []
        var running: Set<ArraySlice<UInt8>> = []
        var traces: [(reader: ArraySlice<UInt8>, lease: Int64)] = []
        for (key, lease) in keys(under: ReservedKeys.instances, read)
        where key.last == traceEnd.last {
            let start: Int = key.lastIndex(of: UInt8(ascii: "(")) ?? key.count - 1
            let reader: ArraySlice<UInt8> =
                key[..<(key[start...].lastIndex(where: separators.contains) ?? key.count - 1)]
            if key.dropFirst(reader.count + 1).elementsEqual(traceEnd) {
                traces.append((reader, lease))
            } else {
                running.insert(reader)
            }
        }
        for (reader, lease) in traces {
            if running.contains(reader) { alive.insert(lease) } else { lost.insert(lease) }
        }
        return lost.subtracting(alive)
    }

    /// `NAME/instances/ID` precedes its trace, `NAME/options/ID`.
    private static func lostInstances(_ read: Read) -> Set<Int64> {
        var lost: Set<Int64> = []
        var running: Set<[ArraySlice<UInt8>]> = []
        for (key, lease) in keys(under: applications, read) {
            let path: [ArraySlice<UInt8>] = key.dropFirst(applications.count).split(
                separator: slash)
            guard path.count == 3 else { continue }
            if path[1].elementsEqual("instances".utf8) { running.insert([path[0], path[2]]) }
            if path[1].elementsEqual("options".utf8), !running.contains([path[0], path[2]]) {
                lost.insert(lease)
            }
        }
        return lost
    }

    private static func keys(under root: [UInt8], _ read: Read) -> [(key: [UInt8], lease: Int64)] {
        var keys: [(key: [UInt8], lease: Int64)] = []
        var bytes: Int = 0
        for version in read(root, root.dropLast() + [slash + 1], maxKeys) where bytes < maxKeyBytes
        {
            keys.append((version.key, version.lease))
            bytes += keys[keys.count - 1].key.count
        }
        return keys
    }
}
