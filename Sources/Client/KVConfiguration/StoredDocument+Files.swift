import ConfigDocuments
import JSONCoding

/// Keys that hold whole configuration files (`Options.expandsDocuments`).
extension StoredDocument {
    static func read(_ value: [UInt8], as format: DocumentFormat) throws(Fault) -> StoredDocument? {
        do throws(DocumentError) {
            return StoredDocument(try DocumentReader.read(value, as: format))
        } catch {
            throw Fault(reason: "cannot parse line \(error.line): \(error.reason)")
        }
    }

    /// A setting of a file. A `.env` file has `http.readTimeout` as `HTTP_READ_TIMEOUT`, and a
    /// `.properties` file may have a list as `hosts[0]`, `hosts[1]`.
    func find(_ name: ArraySlice<String>, in format: DocumentFormat) -> StoredDocument? {
        if let found = find(name) { return found }
        guard case .map(let members) = self else { return nil }
        switch format {
        case .json, .yaml: return nil
        case .env: return members[Self.variable(name)]
        case .properties:
            let list = name.joined(separator: ".")
            var elements: [String] = []
            while case .text(let text)? = members["\(list)[\(elements.count)]"] {
                elements.append(text)
            }
            return elements.isEmpty ? nil : .list(elements)
        }
    }

    /// The name under which swift-configuration looks for a setting in the environment.
    static func variable(_ name: some Sequence<some StringProtocol>) -> String {
        name.map { component in
            var variable = ""
            var followsLowercase = false
            for character in component {
                if followsLowercase, character.isUppercase { variable += "_" }
                variable += character.isLetter || character.isNumber ? character.uppercased() : "_"
                followsLowercase = character.isLowercase
            }
            return variable
        }.joined(separator: "_")
    }

    /// The document without its secrets, for the cache file; nil if all of it is secret.
    ///
    /// - Parameters:
    ///   - name: the path that its settings are relative to.
    ///   - format: the key's format; nil for a document that is recognized by its content.
    func text(without secrets: SecretNames, at name: String, format: DocumentFormat?) -> String? {
        guard format == .properties || format == .env, case .map(let members) = self else {
            return json(without: secrets, at: name)?.text
        }
        guard !secrets.cover(name) else { return nil }
        var lines = ""
        for (member, document) in members.sorted(by: { $0.key < $1.key }) {
            // `hosts[0]` belongs to `hosts`.
            let setting = "\(name).\(member.replacing("[", with: ".").replacing("]", with: ""))"
            guard case .text(let value) = document, !secrets.cover(setting),
                !secrets.cover("\(name).\(member)")
            else { continue }
            if format == .properties {
                lines +=
                    "\(Self.escapedForProperties(member))=\(Self.escapedForProperties(value))\n"
            } else if !secrets.cover(variable: member, in: name) {
                lines += "\(member)=\"\(Self.escapedForDotenv(value))\"\n"
            }
        }
        return lines
    }

    private static func escapedForProperties(_ text: String) -> String {
        text.unicodeScalars.map { scalar in
            guard scalar.value <= 0x20 || "\\=:#!\u{feff}".unicodeScalars.contains(scalar) else {
                return String(scalar)
            }
            return "\\u" + String(0x10000 + scalar.value, radix: 16).dropFirst()
        }.joined()
    }

    private static func escapedForDotenv(_ text: String) -> String {
        text.unicodeScalars.map { scalar in
            if scalar == "\r" { return "\\r" }
            return "\\\"$".unicodeScalars.contains(scalar) ? "\\\(scalar)" : String(scalar)
        }.joined()
    }

    private func json(without secrets: SecretNames, at name: String) -> JSON? {
        guard !secrets.cover(name) else { return nil }
        switch self {
        case .text(let text): return .string(text)
        case .list(let texts): return .array(texts.map(JSON.string))
        case .mixedList: return nil
        case .map(let members):
            return .object(
                members.sorted { $0.key < $1.key }.compactMap { member, document in
                    document.json(without: secrets, at: "\(name).\(member)").map { (member, $0) }
                })
        }
    }
}
