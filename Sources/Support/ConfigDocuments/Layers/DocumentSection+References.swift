extension DocumentSection {
    /// A `${SOURCE}` in the value of the variable `target`.
    package struct Reference {
        package let source: String
        package let target: String
        /// Whether the value has nothing else.
        package let isWholeValue: Bool
    }

    /// The references of a `.env` file.
    package var references: [Reference] {
        (assignments ?? []).flatMap { assignment in
            let parts = assignment.parts.filter { $0 != .text([]) }
            return parts.compactMap { part -> Reference? in
                guard case .reference(let reference) = part, !reference.name.isEmpty else {
                    return nil
                }
                return Reference(
                    source: String(decoding: reference.name, as: UTF8.self),
                    target: String(decoding: assignment.name, as: UTF8.self),
                    isWholeValue: parts.count == 1)
            }
        }
    }
}
