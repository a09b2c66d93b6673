import Foundation
import MartletProcessSupport
import Testing

@Suite("kvctl import", .serialized)
struct KvctlImportTests {
    @Test("the summary counts only the keys that were written")
    func summary() async throws {
        // One of the files exceeds this request limit.
        let cluster = try await ProcessCluster.started(
            size: 1, extraArguments: ["--max-request-bytes", "100000"])
        let folder = cluster.directory.appendingPathComponent("files")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        func write(_ name: String, _ byteCount: Int) throws {
            try Data(repeating: 7, count: byteCount)
                .write(to: folder.appendingPathComponent(name))
        }
        func imported(_ options: String...) throws -> (errors: String, code: Int32) {
            let result = try run(
                ProcessCluster.program("kvctl").path,
                [
                    "--endpoints", cluster.endpoints, "import", folder.path, "--prefix", "f/",
                    "--no-atomic",
                ] + options)
            return (result.errors, result.code)
        }
        try write("a", 1)
        try write("b", 2)
        try write("large", 200_000)
        let planned = try imported("--dry-run")
        // A dry run rejects the same files as the import.
        #expect(planned.code == 1)
        #expect(planned.errors.contains("f/large: "))
        #expect(planned.errors.contains("would import: 2 new, 0 changed, 0 unchanged"))
        let first = try imported()
        #expect(first.code == 1)
        #expect(first.errors.contains("f/large: "))
        #expect(first.errors.contains("imported: 2 new, 0 changed, 0 unchanged"))
        #expect(first.errors.contains("1 failed"))
        try write("b", 3)
        try write("large", 5)
        let second = try imported()
        #expect(second.code == 0)
        #expect(second.errors.contains("imported: 1 new, 1 changed, 1 unchanged"))
        #expect(second.errors.contains("0 failed"))
    }
}
