import Logging
import MartletJSONCoding

/// The output format of log lines.
package enum LogFormat: String, Sendable {
    case console
    case json
}

/// Writes one line per record to standard error, as plain text or as a JSON object.
package struct LineLogHandler: LogHandler {
    /// A message may quote a client's key, and `RepeatedLines` keeps many messages in memory.
    private static let maxMessageBytes: Int = 16 << 10

    package var logLevel: Logger.Level = .info
    package var metadata: Logger.Metadata = [:]
    private let format: LogFormat
    private let repeated: RepeatedLines

    /// Creates a handler. Each logger needs its own.
    package init(format: LogFormat) {
        self.format = format
        repeated = RepeatedLines { text, hiddenCount in
            let fields = [("count", JSON.string("\(hiddenCount)")), ("like", .string(text))]
            Self.write("suppressed repeated log lines", .warning, fields, as: format)
        }
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    package func log(event: LogEvent) {
        var message: String = "\(event.message)"
        if message.utf8.count > Self.maxMessageBytes {
            message =
                String(decoding: message.utf8.prefix(Self.maxMessageBytes), as: UTF8.self) + "…"
        }
        guard repeated.admits(message) else { return }
        var fields = metadata
        for (key, value) in event.metadata ?? [:] { fields[key] = value }
        let ordered = fields.sorted { $0.key < $1.key }.map { ($0.key, Self.json($0.value)) }
        Self.write(message, event.level, ordered, as: format)
    }

    /// Converts a metadata value, keeping numbers numeric.
    private static func json(_ value: Logger.Metadata.Value) -> JSON {
        guard case .stringConvertible(let value) = value else { return .string("\(value)") }
        if let number = value as? Double { return .number(number) }
        if let number = value as? Int { return .integer(Int64(number)) }
        return .string("\(value)")
    }

    private static func write(
        _ message: String, _ level: Logger.Level, _ fields: [(String, JSON)], as format: LogFormat
    ) {
        StandardError.write(text(message, level, fields, as: format)) { count in
            text(
                "dropped log lines, because standard error was not read", .warning,
                [("count", .string("\(count)"))], as: format)
        }
    }

    private static func text(
        _ message: String, _ level: Logger.Level, _ fields: [(String, JSON)], as format: LogFormat
    ) -> String {
        let time = WallClock.text
        var line: String
        switch format {
        case .console:
            line = "\(time) \(level) \(message)"
            for (key, value) in fields {
                line += " \(key)=\(plain(value))"
            }
        case .json:
            let head: [(String, JSON)] = [
                ("ts", .string(time)), ("level", .string("\(level)")), ("msg", .string(message)),
            ]
            line = JSON.object(head + fields).text
        }
        return JournalPriority(level).prefix + LogText.escaped(line)
    }

    /// Formats a field value, quoting a string only if it would be ambiguous without quotes.
    private static func plain(_ value: JSON) -> String {
        guard case .string(let text) = value else { return value.text }
        let isPlain = text.allSatisfy { !$0.isWhitespace && $0 != "\"" && $0 != "=" }
        return isPlain && !text.isEmpty ? text : value.text
    }
}
