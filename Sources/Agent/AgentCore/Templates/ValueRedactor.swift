import KVRollouts
import MartletGoTemplate

/// Removes the values that a template read from text that the agent does not control, such as the
/// output of a check command. It cannot recognise a value that the template has encoded.
struct ValueRedactor: Sendable {
    /// Shorter values and words would match line numbers and ordinary text.
    private static let minimumBytes = 4

    private var values: Set<[UInt8]> = []

    mutating func add(_ value: [UInt8]) {
        if value.count >= Self.minimumBytes { values.insert(value) }
    }

    mutating func add(_ other: ValueRedactor) { values.formUnion(other.values) }

    func describe(_ outcome: Command.Outcome) -> String {
        let cause: String = Command.Outcome(termination: outcome.termination, output: "")
            .description
        return outcome.output.isEmpty
            ? cause : cause + FailureWording.outputMark + redact(outcome.output)
    }

    /// Replaces whole values, and single words of them: a template may use one field of a document.
    func redact(_ text: String) -> String {
        let bytes = Array(text.utf8)
        var isSecret = [Bool](repeating: false, count: bytes.count)
        var words = Dictionary(grouping: Self.words(in: bytes)) { $0 }
        for value in values {
            var ranges = value.count <= bytes.count ? bytes.ranges(of: value) : []
            for word in Self.words(in: value) {
                ranges += words.removeValue(forKey: word)?.map(\.indices) ?? []
            }
            for index in ranges.joined() { isSecret[index] = true }
        }
        var result: [UInt8] = []
        for index in bytes.indices {
            if !isSecret[index] {
                result.append(bytes[index])
            } else if index == 0 || !isSecret[index - 1] {
                result += Reason.placeholder.utf8
            }
        }
        return String(decoding: result, as: UTF8.self)
    }

    private static func words(in bytes: [UInt8]) -> [ArraySlice<UInt8>] {
        let words = bytes.split { byte in
            let character = Character(Unicode.Scalar(byte))
            return character.isASCII && !character.isLetter && !character.isNumber
        }
        return words.filter { $0.count >= minimumBytes }
    }
}
