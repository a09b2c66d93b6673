import MartletConfigDocuments

/// Keys that hold whole configuration files (`Options.expandsDocuments`).
extension StoredDocument {
    /// A setting of a file. A `.env` file has `http.readTimeout` as `HTTP_READ_TIMEOUT`, and a
    /// `.properties` file may have a list as `hosts[0]`, `hosts[1]`.
    func find(_ name: ArraySlice<String>, in format: DocumentFormat) -> StoredDocument? {
        if let found = find(name) { return found }
        guard case .map(let members) = self else { return nil }
        switch format {
        case .json, .yaml, .toml: return nil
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
}
