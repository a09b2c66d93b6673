import Logging
import MartletIPAddresses
import Synchronization

/// Binds the HTTP or DNS port, and retries while it is busy. The rest of the agent works meanwhile.
final class ListeningPort: Sendable {
    private enum State: Equatable {
        case unbound, bound
        case failed(DefinitionError)
    }

    static let retryInterval: Duration = .milliseconds(500)

    private let name: String
    private let address: AgentSettings.Address?
    private let log: Logger
    private let state: Mutex<State> = Mutex(.unbound)

    /// A nil address disables the port.
    init(_ name: String, at address: AgentSettings.Address?, log: Logger) {
        self.name = name
        self.address = address
        self.log = log
    }

    /// Whether the first attempt is still to come.
    var isStarting: Bool { address != nil && state.withLock { $0 == .unbound } }

    var error: DefinitionError? {
        if case .failed(let error) = state.withLock({ $0 }) { error } else { nil }
    }

    /// Returns nil if the port is disabled or the task is cancelled.
    func bind<Server>(_ open: (AgentSettings.Address) async throws -> Server) async -> Server? {
        guard let address else { return nil }
        let place: String = Authority.text(host: address.host, port: address.port)
        while !Task.isCancelled {
            do {
                let server: Server = try await open(address)
                if error != nil {
                    log.notice("listening for \(name)", metadata: ["address": "\(place)"])
                }
                state.withLock { $0 = .bound }
                return server
            } catch {
                let fault = DefinitionError(
                    cause: "cannot listen for \(name) at \(place): \(error)",
                    remedy: "free the port or change --\(name.lowercased())")
                if self.error != fault {
                    log.error(
                        "cannot listen for \(name); \(fault.remedy)",
                        metadata: ["address": "\(place)", "cause": "\(error)"])
                }
                state.withLock { $0 = .failed(fault) }
            }
            try? await Task.sleep(for: Self.retryInterval)
        }
        return nil
    }
}
