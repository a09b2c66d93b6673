import EtcdWire
import KVRollouts
import MartletByteCoding
import MartletFileAccess
import MartletTextDecoding

/// The provider's cache file: a `ConfigurationCache` with a second line for each document.
///
/// Its payload is `@CREATE_REVISION complete|redacted`, and then the newer value in base64 if there
/// is one. The line of the origin has the payload `!CLUSTER_ID REVISION`. The omissions have
/// `?REVISION` for the empty key, and `?` for each key that lacks secrets. A secret mark
/// has `*`, or `*=` if it is exact.
struct ProviderCache {
    struct Entry {
        /// Holds the last valid version of a document.
        var pair: StoredPair
        var isDocument: Bool = false
        /// The key's value, if it is not that version.
        var newerValue: [UInt8]?

        var newestPair: StoredPair {
            var newest: StoredPair = pair
            newest.value = newerValue ?? pair.value
            return newest
        }
    }

    /// Where to find the secrets that the file omits.
    struct Omissions {
        let keys: Set<ExactText>
        let revision: Int64
    }

    private static let omissionMark: UInt8 = UInt8(ascii: "?")

    private let file: LocalCacheFile

    init(path: String) { file = LocalCacheFile(path: path, isPrivate: true) }

    func write(
        _ entries: [Entry], origin: StoreOrigin? = nil, omissions: Omissions? = nil,
        marks: SecretMarks = SecretMarks()
    )
        throws(FileError)
    {
        let values = entries.map { ($0.pair.key, ConfigurationCache.payload(of: $0.pair.value)) }
        let notes = entries.filter(\.isDocument).map { ($0.pair.key, Self.note(on: $0)) }
        var records: [LocalCacheFile.Record] = values + notes
        if let origin {
            records.append(("", Array("!\(origin.clusterID) \(origin.revision)".utf8)))
        }
        if let omissions {
            records.append(("", [Self.omissionMark] + "\(omissions.revision)".utf8))
            records += omissions.keys.sorted().map { ($0.text, [Self.omissionMark]) }
        }
        records += marks.all.map {
            (String(untrusted: $0.prefix), Array(($0.isExact ? "*=" : "*").utf8))
        }
        try file.write(records)
    }

    func readMarks() -> SecretMarks {
        SecretMarks(
            (file.read() ?? []).filter { $0.payload.starts(with: "*".utf8) }.map {
                SecretMarks.Mark(
                    prefix: Array($0.key.utf8), isExact: $0.payload.starts(with: "*=".utf8))
            })
    }

    /// Nil if the file does not say, like that of an earlier release.
    func readOmissions() -> Omissions? {
        let records = (file.read() ?? []).filter { $0.payload.first == Self.omissionMark }
        let digits = records.first?.payload.dropFirst().prefix { $0 > UInt8(ascii: " ") }
        guard let revision = digits.flatMap({ Int64(String(untrusted: $0)) }) else { return nil }
        return Omissions(keys: Set(records.dropFirst().map(\.key.exact)), revision: revision)
    }

    /// Nil if the file does not say, like that of an earlier release.
    func readOrigin() -> StoreOrigin? {
        let record = file.read()?.last { $0.payload.first == UInt8(ascii: "!") }
        guard
            let fields = record?.payload.dropFirst().split(whereSeparator: {
                $0 <= UInt8(ascii: " ")
            }),
            fields.count >= 2, let clusterID = UInt64(String(untrusted: fields[0])),
            let revision = Int64(String(untrusted: fields[1]))
        else { return nil }
        return StoreOrigin(clusterID: clusterID, revision: revision)
    }

    /// Nil if the file cannot be read. Malformed lines are skipped.
    func read() -> [Entry]? {
        guard let records = file.read() else { return nil }
        var entries: [ExactText: Entry] = [:]
        for (key, payload) in records {
            if let value = ConfigurationCache.value(in: payload) {
                entries[key.exact] = Entry(pair: StoredPair(key: key, value: value))
            } else if payload.first == UInt8(ascii: "@"), let entry = entries[key.exact] {
                entries[key.exact] = Self.adding(note: payload.dropFirst(), to: entry)
            }
        }
        return Array(entries.values)
    }

    private static func note(on entry: Entry) -> [UInt8] {
        var text = "@\(entry.pair.createRevision.map(String.init) ?? "unknown")"
        text += entry.pair.isRedacted ? " redacted" : " complete"
        // The colon keeps an empty value visible.
        if let value = entry.newerValue { text += " :" + Base64.encode(value) }
        return Array(text.utf8)
    }

    private static func adding(note: ArraySlice<UInt8>, to entry: Entry) -> Entry {
        let fields = note.split { $0 <= UInt8(ascii: " ") }
        guard fields.count >= 2 else { return entry }
        var entry = entry
        entry.isDocument = true
        entry.pair.createRevision = Int64(String(untrusted: fields[0]))
        entry.pair.isRedacted = fields[1].elementsEqual("redacted".utf8)
        if fields.count > 2 { entry.newerValue = Base64.decode(Array(fields[2].dropFirst())) }
        return entry
    }
}
