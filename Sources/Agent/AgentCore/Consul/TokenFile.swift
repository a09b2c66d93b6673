import Logging
import MartletFileAccess
import MartletTextDecoding
import Synchronization

/// The token of the Consul API. A changed file is read again, and the last usable token is kept.
package final class TokenFile: Sendable {
    private struct State {
        var token: String
        /// Of the file that the token is from.
        var stamp: FileStamp
        var error: DefinitionError?
    }

    private static let maxBytes: Int = 4_096

    private let path: String
    private let log: Logger
    private let state: Mutex<State>

    /// Fails unless the file holds a token now.
    package init(path: String, log: Logger) throws(DefinitionError) {
        let stamp = FileStamp(path)
        let token: String = try Self.read(path)
        self.path = path
        self.log = log
        state = Mutex(State(token: token, stamp: stamp))
    }

    var token: String {
        state.withLock { state in
            let stamp = FileStamp(path)
            // A pipe has no stamp, and can be read only once.
            guard stamp != state.stamp, stamp != .missing else { return state.token }
            do throws(DefinitionError) {
                state = State(token: try Self.read(path), stamp: stamp)
            } catch {
                if error != state.error { log.error("\(error); the previous token stays valid") }
                state.error = error
            }
            return state.token
        }
    }

    private static func read(_ path: String) throws(DefinitionError) -> String {
        let bytes: [UInt8]
        do {
            bytes = try FileBytes.read(path, maxBytes: maxBytes)
        } catch {
            throw DefinitionError(cause: "--consul-token-file: \(error)")
        }
        let text: [UInt8]
        do { text = try TextEncoding.utf8.decode(bytes) } catch {
            throw DefinitionError(cause: "--consul-token-file: \(path): \(error)")
        }
        let words = String(decoding: text, as: UTF8.self).split(whereSeparator: \.isWhitespace)
        guard words.count == 1, words[0].utf8.allSatisfy({ (0x21...0x7e).contains($0) }) else {
            throw DefinitionError(
                cause: "--consul-token-file: \(path) must hold one word of ASCII characters")
        }
        return String(words[0])
    }
}
