/// The forms in which names of settings are compared.
package enum SettingName {
    /// The name of the outermost list that a setting is part of, as `servers` for
    /// `servers[0].host`; the name itself if there is none.
    package static func list(containing name: String) -> String {
        let bytes: String.UTF8View = name.utf8
        let bracket: String.Index? = zip(bytes.indices, bytes.dropFirst()).first { index, next in
            bytes[index] == UInt8(ascii: "[") && 0x30...0x39 ~= next
        }?.0
        return bracket.map { String(name[..<$0]) } ?? name
    }

    /// Spring's relaxed binding, under which `max-size`, `max_size` and `maxSize` are one name.
    static func relaxed(_ name: String) -> String {
        name.lowercased().filter { $0 != "-" && $0 != "_" }
    }

    /// The variables from which Spring reads a setting: `POOL_MAXSIZE` and `POOL_MAX_SIZE` for both
    /// `pool.maxSize` and `pool.max-size`.
    package static func springVariables(_ name: String) -> [String] {
        var dashed: String = ""
        for character in name {
            if character.isUppercase, dashed.last?.isLowercase == true { dashed += "-" }
            dashed.append(character)
        }
        let isVariable: Bool = name == variable(name)
        return isVariable ? [name] : [variable(relaxed(name)), variable(dashed)]
    }

    /// The form in which `server.port` equals the variable `SERVER_PORT`.
    static func variable(_ name: String) -> String {
        String(name.uppercased().map { $0.isLetter || $0.isNumber ? $0 : "_" })
    }
}
