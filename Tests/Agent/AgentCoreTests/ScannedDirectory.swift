@testable import MartletAgentCore

/// The files of a directory, at the start and after each change.
func scans(of directory: DefinitionDirectory) -> AsyncStream<DirectoryState.Files> {
    AsyncStream { results in
        let task = Task { await FileScanner().run([directory]) { results.yield($1) } }
        results.onTermination = { _ in task.cancel() }
    }
}
