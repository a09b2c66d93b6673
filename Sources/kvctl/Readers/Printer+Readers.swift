import FoundationEssentials
import MartletJSONCoding
import MartletSettings

extension Reader {
    var json: JSON {
        JSONObject {
            $0.add("name", .string(name))
            if let app { $0.add("app", .string(app)) }
            $0.add("state", .string(state.rawValue))
            $0.add("lacks", .array(lacks.map { .base64($0) }))
            if !cause.isEmpty { $0.add("cause", .string(cause)) }
            if let remedy { $0.add("forget", .string(remedy)) }
        }.json
    }

    /// One line about a lost instance.
    var lossNotice: String? {
        remedy.map { "\(title) is lost: \(cause). If it is gone for good, run: \($0)" }
    }
}

extension Printer {
    /// One row for each reader, without the columns that would be empty.
    func readers(_ readers: [Reader]) -> [UInt8] {
        guard !readers.isEmpty else { return [] }
        let all: [(title: String, cell: (Reader) -> String)] = [
            ("READER", { $0.name }),
            ("APP", { $0.app ?? "" }),
            ("LABELS", { $0.labels.map { "\($0)=\($1)" }.sorted().joined(separator: ",") }),
            ("STATE", { $0.state.text }),
            ("LACKS", { Words.list($0.lacks.map { String(rawBytes: $0) }) }),
            ("WHY", { $0.cause + ($0.remedy.map { "; to forget it: \($0)" } ?? "") }),
        ]
        let used = all.filter { column in readers.contains { !column.cell($0).isEmpty } }
        return columns(used.map(\.title), readers.map { reader in used.map { $0.cell(reader) } })
    }
}
