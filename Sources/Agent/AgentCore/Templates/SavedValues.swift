import Logging
import MartletTextDecoding

/// A small table in the state directory that only helps the next start, so a failed write is a warning.
struct SavedValues {
    private let file: DefinitionCache?
    private let log: Logger
    private var saved: [ExactText: [UInt8]]
    var values: [ExactText: [UInt8]]

    init(path: String, isReadOnly: Bool, log: Logger) {
        let file = DefinitionCache(path: path)
        saved = file.read()
        values = saved
        self.file = isReadOnly ? nil : file
        self.log = log
    }

    /// Writes the file if the values have changed.
    mutating func save() {
        guard let file, values != saved else { return }
        saved = values
        do {
            try file.write(values)
        } catch {
            log.warning(
                "cannot save what the templates need after a restart; check --state",
                metadata: ["file": "\(error.path)", "cause": "\(error.reason)"])
        }
    }
}
