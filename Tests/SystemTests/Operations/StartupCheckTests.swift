import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

@Suite("kvserver check", .serialized)
struct StartupCheckTests {
    private func check(_ arguments: [String]) throws -> (
        output: String, errors: String, code: Int32
    ) {
        try run(ProcessCluster.program("kvserver").path, ["check"] + arguments)
    }

    /// Lists the names, sizes and modification times of all files under a directory.
    private func contents(of folder: String) throws -> [String] {
        let found = try run("find", [folder, "-printf", "%P %s %T@\\n"])
        return found.output.split(separator: "\n").map(String.init).sorted()
    }

    @Test("describes a first start without changing anything")
    func firstStart() throws {
        let cluster = try ProcessCluster(size: 3)
        let result = try check(cluster.arguments(0))
        #expect(result.code == 0, "\(result)")
        #expect(
            result.output.contains("n0, bootstraps a cluster with n1, n2, once all have responded"))
        #expect(result.output.contains("will be created"))
        #expect(try contents(of: cluster.directory.path).count == 1)
    }

    @Test("reports a running member, intact data and damaged data")
    func data() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        #expect(try check(cluster.arguments(0)).output.contains("uses the data directory"))
        cluster.kill9(0)

        let directory = cluster.dataDirectory(0)
        let before = try contents(of: directory)
        let whole = try check(cluster.arguments(0))
        #expect(whole.code == 0 && whole.output.contains("is intact: member"), "\(whole)")
        #expect(try contents(of: directory) == before)

        let identity = URL(fileURLWithPath: directory + "/identity")
        var bytes = try Data(contentsOf: identity)
        bytes[20] ^= 1
        try bytes.write(to: identity)
        let damaged = try check(cluster.arguments(0))
        #expect(damaged.code == 1 && damaged.output.contains("identity is damaged"), "\(damaged)")
    }

    @Test("finds a damaged fence file and a port that another member uses")
    func laterProblems() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        #expect(try check(cluster.arguments(0)).code == 0)
        let second = try check(
            cluster.arguments(0) + ["--data-dir=\(cluster.directory.path)/other"])
        #expect(second.code == 1 && second.output.contains("cannot listen on"), "\(second)")
        cluster.kill9(0)

        let fence = URL(fileURLWithPath: cluster.dataDirectory(0) + "/fenced")
        try Data(repeating: 7, count: 64).write(to: fence)
        let damaged = try check(cluster.arguments(0))
        #expect(damaged.code == 1 && damaged.output.contains("fenced"), "\(damaged)")
    }

    @Test(
        "finds files that the server's user cannot open, and a restore by root creates none",
        .needs(.switchingUsers))
    func foreignFiles() throws {
        let cluster = try ProcessCluster(size: 1)
        let directory = cluster.dataDirectory(0)
        // Other users may have no access to the build directory.
        let program = cluster.directory.path + "/kvserver"
        try FileManager.default.copyItem(
            atPath: ProcessCluster.program("kvserver").path, toPath: program)
        try #require(mkdir(directory, 0o700) == 0 && chown(directory, 65_534, 65_534) == 0)
        let backup = Repository.url("Tests/SystemTests/Released/00d0c9c/single.snap").path
        let restore = try cluster.control(
            "snapshot", "restore", backup, "--no-fence", "--name=n0", "--data-dir", directory)
        try #require(restore.code == 0, "\(restore)")
        func checkAsOwner() throws -> (output: String, errors: String, code: Int32) {
            try run(
                "setpriv",
                ["--reuid=65534", "--regid=65534", "--clear-groups", program, "check"]
                    + cluster.arguments(0))
        }
        let whole = try checkAsOwner()
        #expect(whole.code == 0 && whole.output.contains("is intact"), "\(whole)")
        for name in try FileManager.default.contentsOfDirectory(atPath: directory) {
            let file = "\(directory)/\(name)"
            try #require(chown(file, 0, 0) == 0 && chmod(file, 0o644) == 0)
            let result = try checkAsOwner()
            #expect(
                result.code == 1 && result.output.contains("cannot open \(file)"), "\(result)")
            #expect(try check(cluster.arguments(0)).output.contains("repeat this check"))
            try #require(chown(file, 65_534, 65_534) == 0)
        }
    }

    @Test("finds an unknown host, a parent directory that cannot be created and a mistyped flag")
    func problems() throws {
        let cluster = try ProcessCluster(size: 1)
        let folder = cluster.directory.path
        let unknown = try check([
            "--data-dir=\(folder)/a", "--listen-client-urls=http://no..host:1",
        ])
        #expect(unknown.code == 1 && unknown.output.contains("cannot resolve no..host"))
        #expect(try !check(["--data-dir=\(folder)/a/b"]).output.contains("cannot write"))
        #expect(try check(["--data-dir=/dev/null/a/b"]).code == 1)
        let slip = try check(["--datadir=/x"])
        #expect(slip.code == 1 && slip.errors.contains("try --data-dir"))
    }
}
