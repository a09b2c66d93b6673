import Foundation

/// Locates a program next to the test bundle, or in the directory that `MARTLET_TEST_PROGRAMS`
/// names.
package func builtProgram(_ name: String) -> URL {
    if let folder = ProcessInfo.processInfo.environment["MARTLET_TEST_PROGRAMS"] {
        return URL(fileURLWithPath: folder).appendingPathComponent(name)
    }
    return programOfThisBuild(name)
}

/// A program that was built with the tests, which a release need not have.
package func programOfThisBuild(_ name: String) -> URL {
    Bundle.allBundles.map { $0.bundleURL.deletingLastPathComponent() }
        .map { $0.appendingPathComponent(name) }
        .first { FileManager.default.isExecutableFile(atPath: $0.path) }
        ?? URL(fileURLWithPath: CommandLine.arguments[0]).deletingLastPathComponent()
        .appendingPathComponent(name)
}
