import KVClient
import Logging
import MartletTextDecoding

/// Resolves DNS queries from the stored records and the service directory.
actor DNSResolver {
    private let client: KVClient
    private let settings: AgentSettings
    private let log: Logger
    private var source: (instances: InstanceFollower, machine: ServiceDefinition.Machine)?
    private var records = StoredRecords()
    /// Whether the store may have records that have not been read yet.
    private var awaitsRecords: Bool

    init(_ client: KVClient, _ settings: AgentSettings, log: Logger) {
        self.client = client
        self.settings = settings
        self.log = log
        awaitsRecords = settings.recordsPrefix != nil
    }

    /// Sets what queries are answered from.
    func use(_ instances: InstanceFollower, on machine: ServiceDefinition.Machine) {
        source = (instances, machine)
    }

    func resolve(_ question: DNSRequest) -> DNSResponse {
        guard let source else { return DNSResponse(.serverFailure) }
        let known: KnownInstances = source.instances.current
        var zone: DNSZone = settings.zone
        zone.machine = source.machine
        zone.maxResponseBytes = question.maxResponseBytes
        return DNSLookup(
            zone: zone, catalog: known.catalog, records: records,
            isComplete: known.isComplete && !awaitsRecords
        ).resolve(question)
    }

    func followRecords() async {
        guard settings.dns != nil, let prefix = settings.recordsPrefix else { return }
        records = StoredRecords(prefix: prefix)
        for await update in client.followForever(prefix, log: log) {
            switch update {
            case .state(let pairs, _):
                awaitsRecords = false
                records.removeAll()
                for pair in pairs { records.set(String(untrusted: pair.key), Array(pair.value)) }
            case .changes(let events, _):
                for event in events {
                    records.set(
                        String(untrusted: event.kv.key),
                        event.type == .put ? Array(event.kv.value) : nil)
                }
            case .interrupted(let error):
                // An agent without permission for the records serves none.
                if error.kind == .refused(.permissionDenied) { awaitsRecords = false }
            case .resumed: break
            }
        }
    }
}
