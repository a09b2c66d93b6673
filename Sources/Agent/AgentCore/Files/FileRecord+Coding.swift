import MartletByteCoding
import MartletFilePlanning

/// A record is saved as fields of the form `NAME=BASE64`, separated by spaces. Contents without `=`
/// stand for a missing file. Unknown fields, such as those of earlier releases, are ignored.
extension FileRecord {
    var encoded: [UInt8] {
        func text(_ value: String?) -> FileContents? { value.map { .bytes(Array($0.utf8)) } }
        let fields: KeyValuePairs<String, FileContents?> = [
            "template": text(template), "command": text(command), "loaded": text("\(isLoaded)"),
            "leader": text(companion), "beforeCheck": beforeCheck, "fallback": fallback,
        ]
        let words: [String] = fields.compactMap { name, value in
            switch value {
            case .bytes(let bytes): "\(name)=\(Base64.encode(bytes))"
            case .missing: name
            case nil: nil
            }
        }
        return Array(words.joined(separator: " ").utf8)
    }

    init?(encoded line: [UInt8]) {
        var fields: [String: FileContents] = [:]
        for word in line.split(separator: UInt8(ascii: " ")) {
            let parts: [ArraySlice<UInt8>] = word.split(
                separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
            fields[String(decoding: parts[0], as: UTF8.self)] =
                parts.count == 1 ? .missing : Base64.decode(Array(parts[1])).map(FileContents.bytes)
        }
        func text(_ name: String) -> String? {
            fields[name]?.bytes.map { String(decoding: $0, as: UTF8.self) }
        }
        guard let template = text("template") else { return nil }
        self.init(template: template, command: text("command"))
        isLoaded = text("loaded") == "true"
        companion = text("leader")
        beforeCheck = fields["beforeCheck"]
        fallback = fields["fallback"]
    }
}
