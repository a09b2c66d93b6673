import MartletPrefixMap

/// The keys that `kvctl rules set … secret` has marked, whose values our tools show only on request.
///
/// Unlike validation rules, all marks apply, so a longer one cannot reveal what a shorter one covers.
/// Members let every user read the marks that concern a key which that user may read.
package struct SecretMarks: Equatable, Sendable {
    package struct Mark: Equatable, Sendable {
        package let prefix: [UInt8]
        /// Whether it covers only the key that equals its prefix.
        package let isExact: Bool

        package init(prefix: [UInt8], isExact: Bool) {
            self.prefix = prefix
            self.isExact = isExact
        }

        /// Any text but that of an exact mark covers the whole prefix.
        package init(prefix: some Sequence<UInt8>, text: some Sequence<UInt8>) {
            self.init(prefix: Array(prefix), isExact: text.elementsEqual(exactText.utf8))
        }

        package var key: [UInt8] { ReservedKeys.secrets + prefix }
        /// The stored value, which is also how `kvctl rules list` shows it.
        package var text: String { isExact ? exactText : ruleText }
    }

    package static let ruleText: String = "secret"
    package static let exactText: String = "exact secret"

    private let marks: PrefixMap<Mark>

    package init(_ marks: [Mark] = []) { self.marks = PrefixMap(marks.map { ($0.prefix, $0) }) }

    /// Sorted by prefix.
    package var all: [Mark] { marks.entries.map(\.value) }
    package var isEmpty: Bool { marks.isEmpty }

    /// A rollout's staged value is as secret as its target key.
    package func cover(_ key: some Collection<UInt8>) -> Bool {
        !isEmpty && cover(array: Array(key))
    }

    private func cover(array key: [UInt8]) -> Bool {
        let target: [UInt8] =
            key.starts(with: ReservedKeys.newValues)
            ? Array(key[ReservedKeys.newValues.count...]) : key
        guard let longest = marks.entry(for: target) else { return false }
        return !longest.value.isExact
            || marks.entries(for: target).contains { !$0.value.isExact || $0.prefix == target }
    }

    package static func == (left: SecretMarks, right: SecretMarks) -> Bool { left.all == right.all }
}
