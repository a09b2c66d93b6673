/// The data source of template functions. An implementation responds from its cache, and may record
/// the queries as the template's dependencies. Results should not change during one rendering.
///
/// Keys have no leading slash in either dialect; the implementation maps them to keys in the store.
public protocol TemplateData {
    /// The pair under a key; nil if there is none.
    func pair(under key: [UInt8]) -> LookupResult<StoredPair?>
    /// All pairs under a key prefix, in key order.
    func pairs(startingWith prefix: [UInt8]) -> LookupResult<[StoredPair]>

    /// The pair that is stored with a slash before the key. Its `key` includes that slash.
    func rootedPair(under key: [UInt8]) -> LookupResult<StoredPair?>
    /// The pairs that are stored with a slash before the prefix. Their keys include that slash.
    func rootedPairs(startingWith prefix: [UInt8]) -> LookupResult<[StoredPair]>
    /// Whether the permission to read a key is missing, so that waiting for it does not help.
    func isDenied(key: [UInt8]) -> Bool
    /// Whether the permission to read a key prefix is missing.
    func isDenied(prefix: [UInt8]) -> Bool

    /// The names of all services with the tags of their instances.
    func services() -> LookupResult<[ServiceSummary]>
    /// All instances of a service, healthy or not; empty for an unknown service.
    func instances(of service: String) -> LookupResult<[ServiceInstance]>
    /// The instances from which a `service` call selects its result.
    func candidates(for query: ServiceQuery) -> LookupResult<[ServiceInstance]>
    /// Notes that the template also asks for the service's instances in the warning state.
    func noteUseOfWarnings(of service: String)
    /// All nodes.
    func nodes() -> LookupResult<[ServiceNode]>
    /// One node, and the services that it has instances of.
    func node(_ name: String) -> LookupResult<(node: ServiceNode?, services: Set<String>)>
    /// The name of the node on which the template is rendered.
    var ownNode: String { get }
    /// The name of the local datacenter.
    var datacenter: String { get }

    /// A file's contents; nil if there is none.
    func file(_ path: String) -> LookupResult<[UInt8]?>
    /// Whether a file or directory exists.
    func exists(_ path: String) -> LookupResult<Bool>
    /// An environment variable; nil if it is not set.
    func environment(_ name: String) -> [UInt8]?
    /// The current time.
    var now: ZonedTime { get }
    /// The addresses of this machine's interfaces.
    func interfaces() -> LookupResult<[InterfaceAddress]>
    /// The IP addresses of a host name; empty if it does not resolve.
    func addresses(of host: String) -> LookupResult<[String]>
    /// The SRV records of a name such as `_http._tcp.example.com`.
    func servers(of name: String) -> LookupResult<[SRVRecord]>
}

/// The result of a data lookup.
public enum LookupResult<Value> {
    /// The data is available.
    case known(Value)
    /// The data has not been fetched yet. The template waits, and the caller can start fetching it.
    case notYet
    /// The lookup is not supported or not allowed; the string has the reason and a remedy.
    case refused(String)
}

extension TemplateData {
    private static var noNames: String {
        "this DNS lookup is not supported; use service, or keep the addresses in the store"
    }

    /// The default finds nothing, which suits stores whose keys never begin with a slash.
    public func rootedPair(under key: [UInt8]) -> LookupResult<StoredPair?> { .known(nil) }
    /// The default finds nothing, which suits stores whose keys never begin with a slash.
    public func rootedPairs(startingWith prefix: [UInt8]) -> LookupResult<[StoredPair]> {
        .known([])
    }

    /// The default suits stores without permissions.
    public func isDenied(key: [UInt8]) -> Bool { false }
    /// The default suits stores without permissions.
    public func isDenied(prefix: [UInt8]) -> Bool { false }

    /// The default is all instances of the service.
    public func candidates(for query: ServiceQuery) -> LookupResult<[ServiceInstance]> {
        instances(of: query.name)
    }

    /// The default does nothing.
    public func noteUseOfWarnings(of service: String) {}

    /// The default rejects the lookup.
    public func addresses(of host: String) -> LookupResult<[String]> { .refused(Self.noNames) }
    /// The default rejects the lookup.
    public func servers(of name: String) -> LookupResult<[SRVRecord]> { .refused(Self.noNames) }
}

/// A key with its value.
public struct StoredPair: Sendable {
    /// The key, without a leading slash.
    public var key: [UInt8]
    /// The value, which need not be UTF-8.
    public var value: [UInt8]
    /// The revision that created the key.
    public var creationRevision: UInt64
    /// The revision that last modified the key.
    public var modificationRevision: UInt64
    /// Consul's `LockIndex`: how often the key has been locked.
    public var lockIndex: UInt64
    /// Consul's `Flags`: an opaque number that the writer sets.
    public var flags: UInt64
    /// The session or lease that holds the key.
    public var session: String

    /// Creates a pair. Fields that a store does not have default to zero or empty.
    public init(
        key: [UInt8], value: [UInt8], creationRevision: UInt64 = 0,
        modificationRevision: UInt64 = 0, lockIndex: UInt64 = 0, flags: UInt64 = 0,
        session: String = ""
    ) {
        self.key = key
        self.value = value
        self.creationRevision = creationRevision
        self.modificationRevision = modificationRevision
        self.lockIndex = lockIndex
        self.flags = flags
        self.session = session
    }
}

/// An address of one of this machine's interfaces.
public struct InterfaceAddress: Sendable, Hashable {
    /// The interface name, such as `eth0`.
    public var interface: String
    /// The IP address, such as `192.0.2.1` or `2001:db8::1`.
    public var address: String
    /// The length of the network prefix in bits.
    public var prefixLength: Int
    /// The interface flags: `up`, `loopback`, `broadcast` and `multicast`.
    public var flags: Set<String>
    /// Whether the default route uses this interface.
    public var hasDefaultRoute: Bool

    /// Creates an interface address.
    public init(
        interface: String, address: String, prefixLength: Int, flags: Set<String> = ["up"],
        hasDefaultRoute: Bool = false
    ) {
        self.interface = interface
        self.address = address
        self.prefixLength = prefixLength
        self.flags = flags
        self.hasDefaultRoute = hasDefaultRoute
    }
}

/// A DNS SRV record.
public struct SRVRecord: Sendable {
    /// The target host name, with a trailing dot.
    public var target: String
    /// The target port.
    public var port: UInt16
    /// Clients try lower priorities first.
    public var priority: UInt16
    /// The share of the load among records of the same priority.
    public var weight: UInt16

    /// Creates a record.
    public init(target: String, port: UInt16, priority: UInt16, weight: UInt16) {
        self.target = target
        self.port = port
        self.priority = priority
        self.weight = weight
    }
}
