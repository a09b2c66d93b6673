import FoundationEssentials
import MartletChanges
import MartletJSONCoding
import MartletSettings

extension Reader {
    /// - Parameter isSecret: whether `value` must not be shown.
    func json(_ globals: GlobalOptions, isSecret: Bool = true) -> JSON {
        JSONObject {
            $0.add("name", .string(name))
            if let app { $0.add("app", .string(app)) }
            if !labels.isEmpty {
                $0.add(
                    "labels", .object(labels.sorted { $0.key < $1.key }.map { ($0, .string($1)) }))
            }
            $0.add("state", .string(state.rawValue))
            $0.add("lacks", .array(lacks.map { .base64($0) }))
            if !cause.isEmpty { $0.add("cause", .string(cause)) }
            switch value {
            case .present(let value):
                $0.add(isSecret ? "secret" : "value", isSecret ? .bool(true) : .base64(value))
            case .absent: $0.add("absent", .bool(true))
            case .unknown, nil: break
            }
            if let overriddenBy { $0.add("overridden_by", .base64(overriddenBy)) }
            if state == .lost {
                $0.add(
                    "forget", .string(globals.connection.suggestion(Self.commandToForget([self]))))
            }
        }.json
    }

    /// One line about the lost ones among some readers, however many there are.
    static func lossNotice(_ readers: [Reader], _ globals: GlobalOptions) -> String? {
        let lost: [Reader] = readers.filter { $0.state == .lost }
        guard !lost.isEmpty else { return nil }
        let (verb, pronoun): (String, String) =
            Set(lost.map(\.title)).count == 1 ? ("is", "it is") : ("are", "they are")
        return "\(Reader.titles(of: lost)) \(verb) lost, and may still serve old values. If "
            + "\(pronoun) gone for good, run: "
            + globals.connection.suggestion(commandToForget(lost))
    }
}

extension Printer {
    /// Longer values are cut in a table.
    private static let maxValueCharacters: Int = 60

    /// One row for each reader, without the columns that would be empty.
    func readers(_ readers: [Reader], isSecret: Bool = true) -> [UInt8] {
        guard !readers.isEmpty else { return [] }
        let all: [(title: String, cell: (Reader) -> String)] = [
            ("READER", { $0.name }),
            ("APP", { $0.app ?? "" }),
            ("LABELS", { $0.labels.map { "\($0)=\($1)" }.sorted().joined(separator: ",") }),
            ("STATE", { $0.state.text }),
            ("VALUE", { $0.value.map { Self.text(of: $0, isSecret: isSecret) } ?? "" }),
            ("OVERRIDDEN BY", { $0.overriddenBy.map { String(rawBytes: $0) } ?? "" }),
            ("LACKS", { Words.list($0.lacks.map { String(rawBytes: $0) }) }),
            ("WHY", { $0.cause }),
        ]
        let used = all.filter { column in readers.contains { !column.cell($0).isEmpty } }
        return columns(used.map(\.title), readers.map { reader in used.map { $0.cell(reader) } })
    }

    private static func text(of value: Reader.Value, isSecret: Bool) -> String {
        switch value {
        case .absent: return "(none)"
        case .unknown: return "(unknown)"
        case .present(let data):
            guard !isSecret else { return "(secret)" }
            guard let text = String(validating: data, as: UTF8.self), !text.isEmpty else {
                return "(\(Words.count(data.count, "byte")))"
            }
            let start: Substring = text.prefix(maxValueCharacters)
            return start + (start.endIndex < text.endIndex ? "…" : "")
        }
    }
}
