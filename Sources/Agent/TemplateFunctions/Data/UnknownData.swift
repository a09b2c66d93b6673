/// A data source in which nothing has been fetched yet. It is also used to enumerate function
/// names.
struct UnknownData: TemplateData {
    let ownNode = ""
    let datacenter = ""
    let now = ZonedTime(seconds: 0)

    func pair(under key: [UInt8]) -> LookupResult<StoredPair?> { .notYet }
    func pairs(startingWith prefix: [UInt8]) -> LookupResult<[StoredPair]> { .notYet }
    func services() -> LookupResult<[ServiceSummary]> { .notYet }
    func instances(of service: String) -> LookupResult<[ServiceInstance]> { .notYet }
    func nodes() -> LookupResult<[ServiceNode]> { .notYet }
    func node(_ name: String) -> LookupResult<(node: ServiceNode?, services: Set<String>)> {
        .notYet
    }
    func file(_ path: String) -> LookupResult<[UInt8]?> { .notYet }
    func exists(_ path: String) -> LookupResult<Bool> { .notYet }
    func environment(_ name: String) -> [UInt8]? { nil }
    func interfaces() -> LookupResult<[InterfaceAddress]> { .notYet }
}
