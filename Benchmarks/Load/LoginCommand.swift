import ArgumentParser
import EtcdMessages
import SwiftProtobuf

/// Obtains a token for `--token`.
struct LoginCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "login", abstract: "Prints a user's token.")

    @Argument(help: "The user.")
    var user: String
    @Argument(help: "The password.")
    var password: String
    @OptionGroup var serverOptions: ServerOptions

    func run() async throws {
        let server = try serverOptions.server
        let request: [UInt8] = Requests.login(user, password: password)
        let response = try await SingleCall.run { loop in
            SingleCall(server, Requests.loginPath, request, on: loop)
        }
        print(try Etcdserverpb_AuthenticateResponse(serializedBytes: response).jsonString())
    }
}
