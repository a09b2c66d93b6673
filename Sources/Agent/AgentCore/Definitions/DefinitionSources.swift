import KVClient
import Logging

/// The definitions of services, templates and proxies, from directories and from the store.
struct DefinitionSources: Sendable {
    let serviceFiles: DefinitionLoader<ServiceDefinition>
    let templateFiles: DefinitionLoader<TemplateDefinition>
    let proxyFiles: DefinitionLoader<ProxyDefinition>

    init(
        _ client: KVClient, _ settings: AgentSettings, templates: TemplateEngine,
        ports: ProxyManager,
        log: Logger,
        services:
            @escaping @Sendable ([ServiceDefinition], LoadProgress, _ nodeChecks: [CheckDefinition])
            async -> Void
    ) {
        let machine = settings.machine
        func stored(_ kind: String) -> String? { settings.storedPrefix.map { "\($0)\(kind)/" } }
        let trust = TrustPolicy(
            prefix: settings.storedPrefix, isFull: settings.trustsStore)
        func cache(_ kind: String) -> DefinitionCache {
            DefinitionCache(path: "\(settings.stateDirectory)/definitions-\(kind)")
        }
        serviceFiles = DefinitionLoader(
            client,
            directories: settings.serviceDirectories.map {
                DefinitionDirectory($0, extensions: ServiceFile.extensions)
            },
            storedPrefix: stored("services"), cache: cache("services"), log: log,
            read: { bytes, name in
                let file = ServiceFile(bytes, name: name, node: machine.node)
                return trust.limit(services: file.unresolvedContent, of: name)
            },
            use: { await services($0, $2, $1.nodeChecks) })
        templateFiles = DefinitionLoader(
            client,
            // All but the first come from --templates.
            directories: settings.templateDirectories.enumerated().map {
                DefinitionDirectory($1, extensions: TemplateFile.extensions, isExplicit: $0 > 0)
            },
            // Rendered files stay in place by themselves, so only stored templates need the cache.
            storedPrefix: stored("templates"),
            cache: settings.trustsStore && !settings.isBesideAgent ? cache("templates") : nil,
            log: log, scanner: templates.scanner,
            read: { bytes, name in
                trust.limit(
                    TemplateFile(bytes, path: name).unresolvedContent, of: name, \.trustReason)
            },
            use: { items, _, progress in await templates.replace(items, progress) })
        proxyFiles = DefinitionLoader(
            client,
            directories: settings.proxyDirectories.map {
                DefinitionDirectory($0, extensions: ProxyFile.extensions)
            },
            storedPrefix: stored("ports"), cache: cache("ports"), log: log,
            read: { bytes, _ in ProxyFile.read(bytes) },
            use: { items, _, _ in await ports.replace(items) })
    }
}
