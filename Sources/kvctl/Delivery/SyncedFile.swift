import MartletClientCommand
import MartletFileAccess
import MartletJSONCoding
import MartletSettings

/// A file that mirrors a key range, for programs that read their configuration from a file.
struct SyncedFile {
    let path: String
    let format: SettingList.Format
    private var written: [UInt8]?

    init(_ path: String, _ format: SettingList.Format) {
        self.path = path
        self.format = format
    }

    func content(of list: SettingList) -> (
        bytes: [UInt8], omissions: [Omission], warnings: [String]
    ) {
        guard format == .variables else { return (Self.json(list.settings), [], []) }
        let omissions: [Omission] = list.settings.filter { !EnvironmentFile.canHold(name: $0.name) }
            .map {
                let name: String = String(rawBytes: $0.name).shellQuoted
                return Omission(key: $0.key, reason: "a shell cannot set the variable \(name)")
            }
        let (bytes, warnings) = EnvironmentFile.text(
            of: list.settings.filter { EnvironmentFile.canHold(name: $0.name) })
        return (bytes, omissions, warnings)
    }

    /// Nil unless the path leads to a regular file.
    var existingContent: [UInt8]? { try? FileIO.read(FileDestination.regularFile(path)) }

    /// Replaces the file atomically, unless its content is unchanged.
    mutating func write(_ content: [UInt8]) throws(CommandFailure) {
        guard content != written else { return }
        try FileIO.output(content, to: path, isSynced: true)
        written = content
    }

    private static func json(_ settings: [SettingList.Setting]) -> [UInt8] {
        guard !settings.isEmpty else { return Array("{}\n".utf8) }
        var text: [UInt8] = []
        for setting in settings {
            text += (text.isEmpty ? "{\n  " : ",\n  ").utf8
            JSON.appendQuoted(setting.name, to: &text)
            text += ": ".utf8
            JSON.appendQuoted(setting.value, to: &text)
        }
        return text + "\n}\n".utf8
    }
}
