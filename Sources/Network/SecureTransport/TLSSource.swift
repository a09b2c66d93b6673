import Certificates
import NIOSSL

/// Gives each new connection the newest state of a side's files.
///
/// The files are checked for changes on each connection. An unusable file, such as a certificate whose
/// key has not arrived yet, keeps its previous content. Confined to one event loop or actor.
package final class TLSSource {
    /// What came of files that changed.
    package enum Change {
        case reloaded(TLSMaterial)
        /// This file keeps its previous content; changes to the others apply.
        case unusable(TLSFileError)
    }

    /// A certificate that this process made is made anew this long before its end.
    private static let renewalSeconds: Int64 = 86_400

    private let isServer: Bool
    private let options: TLSOptions
    private var stamps: [FileStamp]
    private var material: TLSMaterial
    /// Hears of files that changed.
    package var changed: (Change) -> Void = { _ in }

    /// Reads the files.
    ///
    /// - Parameter isServer: whether this side is connected to.
    package init(_ options: TLSOptions, isServer: Bool) throws(TLSFileError) {
        self.options = options
        self.isServer = isServer
        stamps = options.files.map { FileStamp($0.path) }
        material = try TLSMaterial(options, isServer: isServer)
    }

    /// The state for a new connection.
    package var current: TLSMaterial {
        material.discardExpiredSessions(now: TLSMaterial.now)
        let newStamps = options.files.map { FileStamp($0.path) }
        guard newStamps != stamps || isOwnEnding else { return material }
        stamps = newStamps
        let (next, errors) = material.reloaded(isServer: isServer)
        material = next
        if errors.isEmpty { changed(.reloaded(material)) }
        for error in errors { changed(.unusable(error)) }
        return material
    }

    private var isOwnEnding: Bool {
        guard case .selfSigned = options.identity, let end = material.certificate?.notAfter else {
            return false
        }
        return TLSMaterial.now > end - Self.renewalSeconds
    }
}
