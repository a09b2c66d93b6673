/// A data source in which nothing has been fetched yet. It is also used to enumerate function
/// names.
struct UnknownData: TemplateData {
    let ownNode = ""
    let datacenter = ""
    let now = Moment(seconds: 0)

    func pair(under key: [UInt8]) -> Answer<StoredPair?> { .notYet }
    func pairs(startingWith prefix: [UInt8]) -> Answer<[StoredPair]> { .notYet }
    func services() -> Answer<[ServiceSummary]> { .notYet }
    func instances(of service: String) -> Answer<[ServiceInstance]> { .notYet }
    func nodes() -> Answer<[ServiceNode]> { .notYet }
    func file(_ path: String) -> Answer<[UInt8]?> { .notYet }
    func exists(_ path: String) -> Answer<Bool> { .notYet }
    func environment(_ name: String) -> [UInt8]? { nil }
    func interfaces() -> Answer<[InterfaceAddress]> { .notYet }
}
