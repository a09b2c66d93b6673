import MartletClientCommand
import MartletSettings

/// The listen addresses of `--http` and `--dns`.
enum AgentAddress {
    static let defaultHTTP = "127.0.0.1:2390"

    /// Parses `HOST:PORT`; returns nil for `none`.
    static func parse(
        _ text: String, flag: String = "--http"
    ) throws(CommandFailure) -> (host: String, port: Int)? {
        if text == "none" { return nil }
        guard let address = try? ServerAddress(text), let port = address.port else {
            throw .usage("\(flag) has the invalid address \"\(text)\"; write it as HOST:PORT")
        }
        return (address.host, port)
    }
}
