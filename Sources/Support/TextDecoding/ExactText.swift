/// Text that is compared, ordered and hashed by its bytes, as the store's keys are. `String` equates
/// the two encodings of `é`.
///
/// As a property wrapper, it gives a type's synthesized conformances that behaviour.
@propertyWrapper
package struct ExactText: Hashable, Comparable, Sendable, ExpressibleByStringLiteral {
    package let wrappedValue: String

    package init(wrappedValue: String) { self.wrappedValue = wrappedValue }

    package init(stringLiteral text: String) { wrappedValue = text }

    package var text: String { wrappedValue }

    package static func == (left: ExactText, right: ExactText) -> Bool {
        left.withBytes { one in right.withBytes { one.count == $0.count && one.elementsEqual($0) } }
    }

    package static func < (left: ExactText, right: ExactText) -> Bool {
        left.withBytes { one in right.withBytes { one.lexicographicallyPrecedes($0) } }
    }

    package func hash(into hasher: inout Hasher) {
        withBytes { hasher.combine(bytes: UnsafeRawBufferPointer($0)) }
        // No UTF-8 has this byte, so it separates adjacent texts.
        hasher.combine(0xff as UInt8)
    }

    private func withBytes<Value>(_ body: (UnsafeBufferPointer<UInt8>) -> Value) -> Value {
        var text: String = wrappedValue
        return text.withUTF8(body)
    }
}

extension String {
    package var exact: ExactText { ExactText(wrappedValue: self) }

    /// What follows the bytes of a prefix; nil if the text does not begin with them.
    package func suffix(after prefix: String) -> String? {
        guard utf8.starts(with: prefix.utf8) else { return nil }
        return String(decoding: utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
    }
}
