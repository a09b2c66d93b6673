import ProcessSupport
import TestSupport
import Foundation

/// Locates the scripts in the `Python` directory.
enum PythonScript {
    /// The interpreter that has the third-party etcd clients installed.
    static let interpreter = ForeignTool.pythonPath

    static func path(_ name: String) -> String {
        Repository.url("Tests/SystemTests/Python/\(name)").path
    }
}
