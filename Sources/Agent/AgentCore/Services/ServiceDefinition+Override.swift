extension ServiceDefinition {
    /// A definition in the store that has a port replaces the local one; one without changes only
    /// the settings that it states. Either keeps the local checks unless it states its own.
    package func overriding(
        _ local: [ServiceDefinition], settings: Set<String>
    ) throws(DefinitionError) -> ServiceDefinition {
        func states(_ name: String) -> Bool { settings.contains(FileObject.normalized(name)) }
        let statesChecks = states("check") || states("checks")
        guard var merged = local.first(where: { $0.qualifiedID == qualifiedID }) else {
            guard !states("id"), !states("port"), !states("address"),
                let meant = local.first(where: { $0.name == name })
            else { return self }
            throw DefinitionError(
                cause: "\(name) has no port, and its ID matches no local definition",
                remedy: "add `id: \(meant.localID)` to change that instance, or add port")
        }
        if states("port") {
            var replacement = self
            if !statesChecks { replacement.checks = merged.checks }
            return replacement
        }
        if statesChecks { merged.checks = checks }
        if states("address") { merged.address = address }
        if states("zone") { merged.zone = zone }
        if states("tags") { merged.tags = tags }
        if states("meta") { merged.metadata = metadata }
        if states("weights") {
            merged.weight = weight
            merged.warningWeight = warningWeight
        }
        if states("maintenance") { merged.isInMaintenance = isInMaintenance }
        if states("enable_tag_override") { merged.enablesTagOverride = enablesTagOverride }
        if states("tagged_addresses") { merged.taggedAddresses = taggedAddresses }
        return merged
    }
}
