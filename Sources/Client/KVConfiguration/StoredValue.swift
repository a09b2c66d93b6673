import ConfigDocuments

/// A key's value, and the result of parsing it.
struct StoredValue: Equatable, Sendable {
    enum Reading: Equatable, Sendable {
        case plain
        /// A document that is recognized by its content.
        case document(StoredDocument)
        /// A configuration file, which is recognized by its name.
        case file([DocumentSection])
        /// The value starts like a document but is invalid, for this reason.
        case broken(String)

        var holdsSettings: Bool {
            switch self {
            case .file, .document(.map): true
            case .plain, .document, .broken: false
            }
        }
    }

    struct Document: Equatable, Sendable {
        let value: [UInt8]
        let reading: Reading
    }

    let value: [UInt8]
    let reading: Reading
    /// The parse error, if the previous valid document is used in place of this value.
    let parseError: String?
    /// Set if the key holds a file whose settings belong to the key's directory.
    let format: DocumentFormat?
    /// The last valid document under this key, which is the value unless that is broken.
    let lastValid: Document?

    /// If `former`, the key's previous value, held settings and the new value is an invalid
    /// document, those stay in use, so that a typo does not remove them.
    init(
        _ value: [UInt8], fileName: String, expansion: StoredConfiguration.Expansion?,
        replacing former: StoredValue?
    ) {
        self.value = value
        format = expansion == nil ? nil : DocumentFormat(fileName: fileName.utf8)
        let replacesSettings: Bool = former?.reading.holdsSettings ?? false
        do throws(StoredDocument.Fault) {
            let parsed: Reading =
                if let format {
                    try Self.read(value, format, fileName, expansion?.encoding)
                } else {
                    try StoredDocument.read(value, replacesMap: replacesSettings)
                        .map(Reading.document) ?? .plain
                }
            reading = parsed
            lastValid = parsed == .plain ? nil : Document(value: value, reading: parsed)
            parseError = nil
        } catch {
            lastValid = former?.lastValid
            if let former, replacesSettings {
                reading = former.reading
                parseError = error.reason
            } else {
                reading = .broken(error.reason)
                parseError = nil
            }
        }
    }

    private static func read(
        _ value: [UInt8], _ format: DocumentFormat, _ name: String, _ encoding: TextEncoding?
    ) throws(StoredDocument.Fault) -> Reading {
        do throws(DocumentError) {
            return .file(
                try DocumentReader.read(value, as: format, named: name, encoding: encoding))
        } catch {
            throw StoredDocument.Fault(reason: "cannot parse line \(error.line): \(error.reason)")
        }
    }
}
