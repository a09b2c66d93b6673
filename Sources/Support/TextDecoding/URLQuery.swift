/// The parameters of a URL, in the encoding of HTML forms. `URLComponents` does not decode `+`.
package struct URLQuery: Sendable {
    /// The decoded parameters, in order. A name without `=` has an empty value.
    package let fields: [(name: String, value: String)]

    /// Parses what follows the first `?` of a request's target.
    package init(uri: String) {
        let query = uri.utf8.drop { $0 != UInt8(ascii: "?") }.dropFirst()
        fields = query.split(separator: UInt8(ascii: "&")).map { field in
            let name = field.prefix { $0 != UInt8(ascii: "=") }
            return (Self.decode(name), Self.decode(field[name.endIndex...].dropFirst()))
        }
    }

    /// The first value of a parameter.
    package subscript(name: String) -> String? { fields.first { $0.name == name }?.value }

    /// All values of a parameter.
    package func values(_ name: String) -> [String] {
        fields.filter { $0.name == name }.map(\.value)
    }

    private static func decode(_ bytes: some Sequence<UInt8>) -> String {
        let spaced: [UInt8] = bytes.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }
        return String(decoding: PercentEncoding.decode(spaced), as: UTF8.self)
    }
}
