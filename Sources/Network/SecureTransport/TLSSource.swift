import MartletCertificates
import MartletFileAccess
import NIOSSL

/// Supplies each new connection with the current version of a side's TLS files.
///
/// The files are checked for changes on each connection. An unusable file, such as a certificate
/// whose key has not arrived yet, keeps its previous content. Confined to one event loop or actor.
package final class TLSSource {
    /// The result of reloading changed files.
    package enum Reload {
        case reloaded(TLSMaterial)
        /// This file keeps its previous content; changes to the others apply.
        case unusable(TLSFileError)
    }

    /// A self-signed certificate is regenerated this long before it expires.
    private static let renewalSeconds: Int64 = 86_400

    private let isServer: Bool
    private let options: TLSOptions
    private var stamps: [FileStamp]
    private var material: TLSMaterial
    private var lastError: TLSFileError?
    /// Called after changed files were reloaded.
    package var changed: (Reload) -> Void = { _ in }

    /// Loads the files.
    ///
    /// - Parameter isServer: Whether this side accepts connections.
    package init(_ options: TLSOptions, isServer: Bool) throws(TLSFileError) {
        self.options = options
        self.isServer = isServer
        stamps = options.files.map { FileStamp($0.path) }
        material = try TLSMaterial(options, isServer: isServer)
    }

    /// The material for a new connection, reloaded first if the files have changed.
    package var current: TLSMaterial {
        material.discardExpiredSessions(now: TLSMaterial.now)
        let newStamps = options.files.map { FileStamp($0.path) }
        guard newStamps != stamps || isSelfSignedExpiring else { return material }
        stamps = newStamps
        let (next, errors) = material.reloaded(isServer: isServer)
        material = next
        lastError = errors.first
        if errors.isEmpty { changed(.reloaded(material)) }
        for error in errors { changed(.unusable(error)) }
        return material
    }

    /// Why the files cannot be loaded as they are now. `current` hides that until a restart.
    package var fileError: TLSFileError? {
        _ = current
        return lastError
    }

    private var isSelfSignedExpiring: Bool {
        guard case .selfSigned = options.identity, let end = material.certificate?.notAfter else {
            return false
        }
        return TLSMaterial.now > end - Self.renewalSeconds
    }
}
