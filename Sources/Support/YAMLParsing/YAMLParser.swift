import CMartletYAML
import MartletTextDecoding

/// A wrapper around libyaml's event parser. Events include anchors, tags and whether a scalar was
/// quoted; the caller builds the tree.
final class YAMLParser {
    enum Event {
        /// A scalar with its anchor (`&name`) and tag (`!name`).
        case scalar(String, isPlain: Bool, anchor: String?, tag: String?)
        case startOfList(anchor: String?)
        case startOfMap(anchor: String?)
        /// `*name`, which refers to the node with the anchor `&name`.
        case alias(String)
        /// The end of a list, a map or the stream.
        case end
        case startOfDocument
        /// The end of a document, or the start of the stream.
        case other
    }

    /// The parser and its input are on the heap, because libyaml keeps pointers into both.
    private let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
    private let input: UnsafeMutableBufferPointer<UInt8>
    /// The 1-based line on which the last event began.
    private(set) var line = 1
    /// The 1-based column of that event, in characters.
    private(set) var column = 1

    init(_ text: [UInt8]) {
        guard yaml_parser_initialize(parser) == 1 else {
            preconditionFailure("libyaml cannot allocate a parser")
        }
        input = .allocate(capacity: text.count)
        _ = input.initialize(from: text)
        yaml_parser_set_input_string(parser, input.baseAddress, text.count)
    }

    deinit {
        yaml_parser_delete(parser)
        parser.deallocate()
        input.deallocate()
    }

    func next() throws(YAMLError) -> Event {
        var event = yaml_event_t()
        guard yaml_parser_parse(parser, &event) == 1 else { throw fault }
        defer { yaml_event_delete(&event) }
        line = event.start_mark.line + 1
        column = event.start_mark.column + 1
        func text(_ pointer: UnsafeMutablePointer<yaml_char_t>?) -> String? {
            pointer.map { String(cString: $0) }
        }
        switch event.type {
        case YAML_SCALAR_EVENT:
            let scalar = event.data.scalar
            let bytes = UnsafeBufferPointer(start: scalar.value, count: scalar.length)
            do {
                return .scalar(
                    try UntrustedText.decode(bytes),
                    isPlain: scalar.style == YAML_PLAIN_SCALAR_STYLE, anchor: text(scalar.anchor),
                    tag: try text(scalar.tag).map(UntrustedText.accept))
            } catch {
                throw YAMLError(kind: .encoding("found \(error)"), line: line, column: column)
            }
        case YAML_SEQUENCE_START_EVENT:
            return .startOfList(anchor: text(event.data.sequence_start.anchor))
        case YAML_MAPPING_START_EVENT:
            return .startOfMap(anchor: text(event.data.mapping_start.anchor))
        case YAML_ALIAS_EVENT: return .alias(text(event.data.alias.anchor) ?? "")
        case YAML_SEQUENCE_END_EVENT, YAML_MAPPING_END_EVENT, YAML_STREAM_END_EVENT: return .end
        case YAML_DOCUMENT_START_EVENT: return .startOfDocument
        default: return .other
        }
    }

    private func characters(_ text: some Collection<UInt8>) -> Int {
        text.count { $0 & 0xc0 != 0x80 }
    }

    private func syntaxError(_ problem: String, line: Int, column: Int) -> YAMLError {
        let lines = input.split(separator: 0x0a, maxSplits: line, omittingEmptySubsequences: false)
        let isTabIndented = lines.dropFirst(line - 1).first?.first { $0 != 0x20 } == 0x09
        return YAMLError(
            kind: .syntax(problem, isTabIndented: isTabIndented), line: line, column: column)
    }

    private var fault: YAMLError {
        let problem = parser.pointee.problem.map { String(cString: $0) } ?? "out of memory"
        guard parser.pointee.error != YAML_READER_ERROR else {
            // libyaml reports an encoding error only as a byte offset.
            let before = input.prefix(parser.pointee.problem_offset)
            let lineStart = before.lastIndex(of: 0x0a).map { $0 + 1 } ?? 0
            return YAMLError(
                kind: .encoding(problem), line: before.count { $0 == 0x0a } + 1,
                column: characters(before[lineStart...]) + 1)
        }
        let mark = parser.pointee.problem_mark
        let lastLine = input[(input.lastIndex(of: 0x0a).map { $0 + 1 } ?? 0)...]
        // libyaml reports a position on an extra line if the input lacks a trailing newline.
        guard
            mark.column > 0 || mark.line == 0 || lastLine.isEmpty || mark.index < characters(input)
        else { return syntaxError(problem, line: mark.line, column: characters(lastLine) + 1) }
        return syntaxError(problem, line: mark.line + 1, column: mark.column + 1)
    }
}
