import Logging

extension ServerConfiguration {
    /// Replaces each port 0 of a listener with a free one, which `ports` holds from now on.
    ///
    /// The advertised client URLs follow. The peer URLs do not, because the member's ID depends on them.
    func withFreePorts(heldBy ports: HeldPorts, logger: Logger) throws(StartupError)
        -> ServerConfiguration
    {
        var result: ServerConfiguration = self
        for list in [\Self.listenClients, \.listenClientHTTP, \.listenMonitoring, \.listenPeers] {
            for (index, endpoint) in self[keyPath: list].enumerated() where endpoint.port == 0 {
                result[keyPath: list][index].port = try ports.holdFreePort(
                    for: endpoint, logger: logger)
            }
        }
        result.advertiseClients = advertiseClients.map { url in
            listenClients.firstIndex { $0.description == url }.map {
                result.listenClients[$0].description
            } ?? url
        }
        return result
    }
}
