import MartletConfigDocuments
import MartletTextDecoding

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
        /// Whether it comes from the cache file, which omitted its secrets.
        let isRedacted: Bool
        /// Empty unless there are secrets to trace.
        var copies: [ValueCopy] = []
    }

    let value: [UInt8]
    let createRevision: Int64?
    private(set) var reading: Reading = .plain
    /// Why the value supplies no settings. That is no fault if the program uses it as text.
    private(set) var parseError: String?
    /// Set if the key holds a file whose settings belong to the key's directory.
    let format: DocumentFormat?
    /// The last valid document under this key, which is the value unless that is broken.
    private(set) var lastValid: Document?
    /// What the key held before it held settings. An undo or an aborted rollout brings it back.
    private var valueBeforeSettings: [UInt8]?
    /// Whether the key had a previous value, which supplied no settings either.
    let replacesText: Bool

    /// If `former`, the key's previous value, held settings and the new value is invalid or has
    /// none, those stay in use, so that a typo does not remove them.
    init(
        _ pair: StoredPair, fileName: String, expansion: StoredConfiguration.Expansion?,
        tracesCopies: Bool, replacing former: StoredValue?
    ) {
        value = pair.value
        createRevision = pair.createRevision ?? former?.createRevision
        format = expansion == nil ? nil : DocumentFormat(fileName: fileName.utf8)
        replacesText =
            former.map { $0.value == pair.value ? $0.replacesText : !$0.reading.holdsSettings }
            ?? false
        // Without its secrets, a document can be `{}`, which would otherwise be text.
        let isEmptied: Bool = pair.isRedacted && pair.value.elementsEqual("{}".utf8)
        let replacesSettings: Bool =
            former?.reading.holdsSettings == true && pair.value != former?.valueBeforeSettings
        let mustHoldSettings = isEmptied || replacesSettings
        do throws(StoredDocument.Fault) {
            reading = try parse(fileName, expansion?.encoding, mustHoldSettings: mustHoldSettings)
            if reading != .plain {
                lastValid = Document(value: value, reading: reading, isRedacted: pair.isRedacted)
            }
            let copies = tracesCopies ? findCopies(expansion?.encoding) : []
            lastValid?.copies = copies
        } catch {
            parseError = error.reason
            lastValid = former?.lastValid
            if let former, former.reading.holdsSettings {
                reading = former.reading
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

    /// The parse error, and what is in use instead.
    func error(at key: String) -> KVConfigurationError? {
        guard let parseError else { return nil }
        guard reading.holdsSettings else { return .invalidDocument(key, parseError) }
        let loss = lastValid?.isRedacted == true ? ", without its secrets" : ""
        return KVConfigurationError(
            place: key, cause: "\(parseError); the previous version stays in use\(loss)")
    }

    /// The value itself as a document, even while an earlier version supplies the settings.
    var ownDocument: StoredDocument? {
        guard case .document(let document) = reading else { return nil }
        return parseError == nil ? document : try? StoredDocument.read(value)
    }

    /// Whether the value or its last valid version starts like a JSON object, or like YAML with
    /// several lines that replaces no text. This matters only until the program has read the key.
    var resemblesDocument: Bool {
        [value, lastValid?.value ?? []].contains { text in
            let start = Array(text.lazy.filter { $0 > UInt8(ascii: " ") }.prefix(2))
            guard !start.starts(with: "{".utf8), !start.starts(with: "[".utf8) else {
                return start.elementsEqual(#"{""#.utf8)
            }
            return !replacesText && text.split(separator: UInt8(ascii: "\n")).count > 1
        }
    }

    /// Such a document is valid and empty. A blank value is not: a failed command in a pipe writes one.
    var hasOnlyComments: Bool {
        value.contains(UInt8(ascii: "#"))
            && (try? DocumentReader.yamlDocuments(value))?.isEmpty == true
    }

    private func parse(_ fileName: String, _ encoding: TextEncoding?, mustHoldSettings: Bool)
        throws(StoredDocument.Fault) -> Reading
    {
        guard let format else {
            let document = try StoredDocument.read(value, replacesMap: mustHoldSettings)
            let reading = document.map(Reading.document) ?? .plain
            guard mustHoldSettings, !reading.holdsSettings else { return reading }
            if hasOnlyComments { return .document(.map([:])) }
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
            ValueCopy.aliases(in: (try? DocumentText.decode(value, as: encoding)) ?? value)
        case .file(let sections): ValueCopy.references(in: sections)
        }
    }
}
