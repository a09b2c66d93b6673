/// Settings that are rejected rather than ignored, because an operator who sets one relies on it.
extension FlagTable {
    static let rejected: [Flag] = [
        Flag("host-whitelist", .security, .list, defaultValue: "*", withoutHostCheck),
        Flag("discovery", .cluster, .text, withoutDiscovery),
        Flag("discovery-srv", .cluster, .text, withoutDiscovery),
        Flag("discovery-srv-name", .cluster, .text, withoutDiscovery),
        Flag("discovery-endpoints", .cluster, .list, withoutDiscovery),
        Flag("discovery-token", .cluster, .text, withoutDiscovery),
        Flag("discovery-cert", .cluster, .text, withoutDiscovery),
        Flag("discovery-key", .cluster, .text, withoutDiscovery),
        Flag("discovery-cacert", .cluster, .text, withoutDiscovery),
        Flag("discovery-user", .cluster, .text, withoutDiscovery),
        Flag("discovery-password", .cluster, .text, withoutDiscovery),
        Flag("proxy", .cluster, .text, defaultValue: "off", withoutProxy),
        Flag("force-new-cluster", .cluster, .toggle, defaultValue: "false", withoutForce),
        Flag(
            "kept-changes-days", .history, .text,
            .rejected("it was renamed", remedy: "write change-history-days")),
    ]

    private static let withoutHostCheck = Flag.Effect.rejected(
        "the Host header is not checked, so every host name would be served",
        remedy: "remove it, and listen on addresses that browsers cannot reach")
    private static let withoutDiscovery = Flag.Effect.rejected(
        "bootstrap through a discovery service is not supported",
        remedy: "list all members in --initial-cluster")
    private static let withoutProxy = Flag.Effect.rejected(
        "proxy mode is not supported", remedy: "give clients the URLs of all members")
    private static let withoutForce = Flag.Effect.rejected(
        "kvserver does not create a new cluster from an existing data directory",
        remedy: "use kvctl snapshot restore DIRECTORY")
}
