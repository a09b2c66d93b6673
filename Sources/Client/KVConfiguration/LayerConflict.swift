import MartletConfigDocuments
import MartletTextDecoding

/// A setting to which two files of one directory give different values.
struct LayerConflict {
    let setting: String
    let firstFile: String
    let secondFile: String

    /// The first conflict; nil if the files agree.
    init?(in layers: [DocumentLayer]) {
        guard layers.count > 1 else { return nil }
        var earlier: [ExactText: (file: String, setting: DocumentSetting)] = [:]
        for layer in layers {
            let file = layer.file.path
            for setting in layer.settings.settings() {
                let variable = StoredDocument.variable([setting.name]).exact
                guard let other = earlier.updateValue((file, setting), forKey: variable),
                    other.file != file, other.setting.value != setting.value
                else { continue }
                let hasDotenv = [file, other.file].contains {
                    DocumentFormat(fileName: $0.utf8) == .env
                }
                guard hasDotenv || other.setting.name == setting.name else { continue }
                self.setting = other.setting.name
                firstFile = other.file
                secondFile = file
                return
            }
        }
        return nil
    }
}
