import MartletClientCommand
import MartletFileAccess
import MartletJSONCoding

/// A file that mirrors a key range, for programs that read their configuration from a file.
struct SyncedFile {
    let path: String
    let format: SettingList.Format
    private var written: [UInt8]?

    init(_ path: String, _ format: SettingList.Format) {
        self.path = path
        self.format = format
    }

    func content(of list: SettingList) -> (bytes: [UInt8], warnings: [String]) {
        switch format {
        case .variables: EnvironmentFile.text(of: list.settings)
        case .json: (Self.json(list.settings), [])
        }
    }

    /// Replaces the file atomically, unless its content is unchanged.
    mutating func write(_ content: [UInt8]) throws(CommandFailure) {
        guard content != written else { return }
        try FileIO.output(content, to: path, isSynced: true)
        written = content
    }

    func stage(_ content: [UInt8]) throws(CommandFailure) -> Delivery.StagedCopy {
        let name: String = AtomicFile.temporaryPath(beside: path)
        do throws(FileError) {
            let file = try AtomicFile(path, stagingPath: name)
            try file.write(content)
            try file.stage(isSynced: false)
            return Delivery.StagedCopy(path: name, remove: file.discard)
        } catch {
            throw FileIO.failure(error)
        }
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
