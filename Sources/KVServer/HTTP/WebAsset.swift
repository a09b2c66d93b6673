import CMartletWebUI

/// A file of the web UI.
struct WebAsset {
    /// The path below `/ui/`.
    let name: String
    private let content: UnsafeBufferPointer<UInt8>

    static var all: [WebAsset] {
        var count: Int = 0
        let first: UnsafePointer<martlet_web_asset> = martlet_web_assets(&count)
        return UnsafeBufferPointer(start: first, count: count).map {
            WebAsset(
                name: String(cString: $0.name),
                content: UnsafeBufferPointer(start: $0.bytes, count: $0.count))
        }
    }

    /// A copy of the content. The program's pages that hold it stay on disk until the first
    /// request.
    var bytes: [UInt8] { Array(content) }

    /// The media type.
    var type: String {
        switch name.split(separator: ".").last {
        case "html": "text/html; charset=utf-8"
        case "css": "text/css; charset=utf-8"
        case "js": "text/javascript; charset=utf-8"
        case "svg": "image/svg+xml"
        default: preconditionFailure("no media type is defined for \(name)")
        }
    }
}
