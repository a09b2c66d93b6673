import MartletTextDecoding
import Synchronization

/// Records how the program reads each key. The value alone cannot tell a document from text:
/// `Note: closed` is valid YAML, and `port 80` is a valid string.
final class KeyUses: Sendable {
    struct Use: OptionSet {
        let rawValue: UInt8

        /// The program has read the key's own value.
        static let whole: Use = .init(rawValue: 1)
        /// The program has looked for a setting inside the key.
        static let parts: Use = .init(rawValue: 2)
    }

    /// Further keys count as unread.
    private static let maxKeys: Int = 100_000

    private let uses: Mutex<[ExactText: Use]> = Mutex([:])

    subscript(name: ExactText) -> Use { uses.withLock { $0[name] ?? [] } }

    func record(_ use: Use, of name: ExactText) {
        uses.withLock { uses in
            guard uses.count < Self.maxKeys || uses[name] != nil else { return }
            uses[name, default: []].formUnion(use)
        }
    }
}
