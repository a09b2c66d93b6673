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
        /// Empty unless there are secrets to trace.
        var copies: [ValueCopy] = []
    }

    let value: [UInt8]
    private(set) var reading: Reading = .plain
    /// The parse error, if the previous valid document is used in place of this value.
    private(set) var parseError: String?
    /// Set if the key holds a file whose settings belong to the key's directory.
    let format: DocumentFormat?
    /// The last valid document under this key, which is the value unless that is broken.
    private(set) var lastValid: Document?
    /// What the key held before it held settings. An undo or an aborted rollout brings it back.
    private var valueBeforeSettings: [UInt8]?

    /// If `former`, the key's previous value, held settings and the new value is invalid or has
    /// none, those stay in use, so that a typo does not remove them.
    init(
        _ value: [UInt8], fileName: String, expansion: StoredConfiguration.Expansion?,
        tracesCopies: Bool, replacing former: StoredValue?
    ) {
        self.value = value
        format = expansion == nil ? nil : DocumentFormat(fileName: fileName.utf8)
        let mustHoldSettings = former?.expectsSettings(in: value) ?? false
        do throws(StoredDocument.Fault) {
            reading = try parse(fileName, expansion?.encoding, mustHoldSettings: mustHoldSettings)
            if reading != .plain { lastValid = Document(value: value, reading: reading) }
            let copies = tracesCopies ? findCopies(expansion?.encoding) : []
            lastValid?.copies = copies
        } catch {
            lastValid = former?.lastValid
            if let former, former.reading.holdsSettings {
                reading = former.reading
                parseError = error.reason
            } else {
                reading = .broken(error.reason)
            }
        }
        guard let former, reading.holdsSettings else { return }
        switch former.reading {
        case .document(.map): valueBeforeSettings = former.valueBeforeSettings
        case .plain, .document: valueBeforeSettings = former.value
        case .file, .broken: break
        }
    }

    /// Whether the key's next value is invalid unless it holds settings too.
    private func expectsSettings(in next: [UInt8]) -> Bool {
        guard reading.holdsSettings, next != valueBeforeSettings else { return false }
        // A sentence such as `Note: closed today` is a YAML map too. Other text may follow it.
        guard case .document(.map(let members)) = reading, members.count == 1,
            case (let name, .text)? = members.first,
            lastValid?.value.starts(with: name.utf8) == true
        else { return true }
        let isBlank = next.allSatisfy { $0 <= UInt8(ascii: " ") }
        return isBlank || next.contains(name.utf8)
    }

    private func parse(_ fileName: String, _ encoding: TextEncoding?, mustHoldSettings: Bool)
        throws(StoredDocument.Fault) -> Reading
    {
        guard let format else {
            let document = try StoredDocument.read(value, replacesMap: mustHoldSettings)
            let reading = document.map(Reading.document) ?? .plain
            guard mustHoldSettings, !reading.holdsSettings else { return reading }
            throw StoredDocument.Fault(
                reason: "expected named settings, such as `port: 80`; correct the value, or delete "
                    + "the key before storing another kind of value")
        }
        do throws(DocumentError) {
            // `DocumentLayers` checks the references, which may name other keys.
            return .file(
                try DocumentReader.read(
                    value, as: format, named: fileName, encoding: encoding, isPartial: true))
        } catch {
            throw StoredDocument.Fault(reason: "cannot parse line \(error.line): \(error.reason)")
        }
    }

    private func findCopies(_ encoding: TextEncoding?) -> [ValueCopy] {
        switch reading {
        case .plain, .broken: []
        case .document: ValueCopy.aliases(in: value)
        case .file where format == .yaml:
            ValueCopy.aliases(in: (try? DocumentText.decode(value, fallback: encoding)) ?? value)
        case .file(let sections): ValueCopy.references(in: sections)
        }
    }
}
