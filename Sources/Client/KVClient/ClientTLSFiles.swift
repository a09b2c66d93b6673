import MartletSecureTransport

/// The last usable content of a client's TLS files.
final class ClientTLSFiles {
    struct Version: Sendable {
        let material: TLSMaterial
        /// Rises whenever the files change.
        let number: Int
    }

    private var loaded: (settings: KVClientTLS, source: TLSSource)?
    private var changeCount: Int = 0

    /// Reads the files again if they have changed. Throws only if none were ever usable.
    func read(_ settings: KVClientTLS) throws(TLSFileError) -> Version {
        let material = try source(for: settings).current
        return Version(material: material, number: changeCount)
    }

    private func source(for settings: KVClientTLS) throws(TLSFileError) -> TLSSource {
        if let loaded, loaded.settings == settings { return loaded.source }
        do throws(TLSFileError) {
            let source = try TLSSource(settings.options(), isServer: false)
            source.changed = { [unowned self] in if case .reloaded = $0 { changeCount += 1 } }
            loaded = (settings, source)
            changeCount += 1
            return source
        } catch {
            guard let loaded else { throw error }
            return loaded.source
        }
    }
}
