/// Which services have each check, and where it is critical.
struct CheckIndex {
    typealias QualifiedID = ServiceDefinition.QualifiedID

    private var isCritical: [String: [QualifiedID: Bool]] = [:]
    private var ids: [QualifiedID: [String]] = [:]
    /// The state at the last `takeFailures` of each check that has changed since.
    private var wasHealthy: [String: Bool] = [:]

    func places(ofCheck id: String) -> [QualifiedID] { Array((isCritical[id] ?? [:]).keys) }

    mutating func set(_ checks: [(id: String, isCritical: Bool)], of place: QualifiedID) {
        let earlier: [String] = ids[place] ?? []
        for id in earlier + checks.map(\.id) where wasHealthy[id] == nil {
            wasHealthy[id] = isHealthy(id)
        }
        for id in earlier {
            isCritical[id]?[place] = nil
            if isCritical[id]?.isEmpty == true { isCritical[id] = nil }
        }
        for check in checks where isCritical[check.id]?[place] != true {
            isCritical[check.id, default: [:]][place] = check.isCritical
        }
        ids[place] = checks.isEmpty ? nil : checks.map(\.id)
    }

    /// The checks that have turned critical or were removed since the last call.
    mutating func takeFailures() -> Set<String> {
        Set(exchange(&wasHealthy, with: [:]).filter { $0.value && !isHealthy($0.key) }.keys)
    }

    private func isHealthy(_ id: String) -> Bool { isCritical[id]?.values.contains(true) == false }
}
