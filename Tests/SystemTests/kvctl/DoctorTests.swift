import EtcdWire
import Foundation
import KVCore
import MartletProcessSupport
import Testing

/// Doctor checks disk latency, which must not depend on the machine's other load.
let doctorDisk: URL? = ProcessCluster.ramDisk(freeBytes: 2 << 30)

/// Injects real faults into real clusters. Doctor must find each one, and report a healthy cluster
/// after its repair.
@Suite("kvctl doctor", .serialized, .alone(if: doctorDisk == nil))
struct DoctorTests {
    /// The reported faults, each with the remedy lines below it.
    private func faults(_ output: String) -> [String] {
        var faults: [String] = []
        var isInFault = false
        for line in output.split(separator: "\n") {
            if line.hasPrefix("WRONG") {
                faults.append(String(line))
                isInFault = true
            } else if line.hasPrefix(" "), isInFault {
                faults[faults.count - 1] += "\n" + line
            } else {
                isInFault = false
            }
        }
        return faults
    }

    /// Waits until this check is the only one that fails, and returns its finding.
    private func fault(_ check: String, of cluster: ProcessCluster) async throws -> String {
        var last = (output: "", errors: "", code: Int32(0))
        try await eventually("\(check): \(last)") {
            last = try cluster.control("doctor")
            let faults = faults(last.output)
            return last.code == 1 && faults.count == 1 && faults[0].contains("  \(check) ")
        }
        return faults(last.output)[0]
    }

    /// Runs `doctor --watch` during a repair, and expects it to exit once the cluster is healthy.
    private func expectWell(
        _ cluster: ProcessCluster, after repair: () async throws -> Void
    ) async throws {
        let watch = try BackgroundCommand(
            ProcessCluster.program("kvctl"),
            ["--endpoints", cluster.endpoints, "doctor", "--watch"], in: cluster.directory)
        try await eventually("\(watch.errors)") { watch.output.contains("WRONG") }
        #expect(watch.isRunning)
        try await repair()
        #expect(try await watch.exitCode() == 0, "\(watch.output)")
        let now = try cluster.control("doctor")
        #expect(now.code == 0 && faults(now.output).isEmpty, "\(now)")
    }

    @Test("a deleted data directory is reported, and the advised backup works")
    func deletedDataDirectory() async throws {
        let harness: KvctlHarness = try await KvctlHarness()
        // A member stops if its whole directory vanishes while it prepares the next log segment.
        let directory = harness.cluster.dataDirectory(0)
        try await eventually("the second segment") {
            let segment = FileManager.default.contents(atPath: directory + "/log-0000000000000002")
            return segment?.starts(with: "MARTLOG".utf8) == true
        }
        try FileManager.default.removeItem(atPath: directory)
        try await eventually("doctor reports it") {
            let result = try harness.kvctl("doctor")
            return result.code == 1 && result.output.contains("kvctl snapshot save")
        }
        #expect(try harness.kvctl("snapshot", "save", harness.path("backup")).code == 0)
        #expect(try harness.kvctl("snapshot", "status", harness.path("backup")).code == 0)
    }

    @Test("finds a stopped member, a hung member, a lost quorum and an unreachable cluster")
    func members() async throws {
        let cluster = try await ProcessCluster.started(size: 3, in: doctorDisk)
        _ = try cluster.control("snapshot", "save", cluster.directory.path + "/backup")
        let well = try cluster.control("doctor")
        #expect(well.code == 0, "\(well)")
        #expect(!well.output.contains("unknown"), "\(well.output)")

        cluster.kill9(2)
        let down = try await fault("members", of: cluster)
        #expect(down.contains("n2: does not respond") && down.contains("# start kvserver"))
        try await expectWell(cluster) { try cluster.start(2) }

        let frozen = try cluster.processIdentifier(1)
        try await freeze(frozen)
        #expect(try await fault("members", of: cluster).contains("it is frozen"))
        try await expectWell(cluster) { kill(frozen, SIGCONT) }

        for position in [0, 1] { cluster.kill9(position) }
        try await eventually("the survivor reports the lost quorum") {
            let found = try cluster.control("doctor")
            return found.code == 1
                && found.output.contains("1 of 3 voters respond, but the quorum is 2")
        }
        cluster.kill9(2)
        let nobody = try cluster.control("doctor")
        #expect(nobody.code == 1 && nobody.output.contains("no endpoint responds"), "\(nobody)")
        try await expectWell(cluster) { try cluster.startAll() }
    }

    @Test("finds a member that does not listen on its advertised peer port")
    func peerPort() async throws {
        let cluster = try await ProcessCluster.started(size: 3, in: doctorDisk)
        #expect(cluster.terminate(2) == 0)
        var arguments = cluster.arguments(2)
        let flag = try #require(arguments.firstIndex(of: "--listen-peer-urls"))
        arguments[flag + 1] = "http://127.0.0.1:\(try Ports.free(1)[0])"
        arguments += ["--initial-advertise-peer-urls", "http://127.0.0.1:\(cluster.peerPorts[2])"]
        try cluster.start(2, arguments)
        try await eventually("\(cluster.log(2))") {
            let found = try cluster.control("doctor")
            return found.code == 1
                && faults(found.output).contains { $0.contains("n2: its peers cannot reach it") }
        }
        try await expectWell(cluster) {
            cluster.kill9(2)
            try cluster.start(2)
        }
    }

    @Test("finds a quota that is full of live keys, and a manually raised alarm")
    func space() async throws {
        let cluster = try await ProcessCluster.started(
            size: 1, in: doctorDisk, extraArguments: ["--quota-backend-bytes", "1000000"])
        let client = try await cluster.connect()
        for number in 0..<9 {
            _ = try await client.put("logs/\(number)", bytes: [UInt8](repeating: 7, count: 100_000))
        }
        #expect(try await fault("space", of: cluster).contains("kvctl space"))
        try await expectWell(cluster) {
            let advice = try cluster.control("space").output
            #expect(advice.contains("kvctl del --prefix logs/"), "\(advice)")
            let deletion = try cluster.control("del", "--prefix", "logs/")
            #expect(deletion.output == "9\n")
        }

        let alarm = AlarmRequest(action: .activate, member: 0, kind: .noSpace)
        _ = try await client.call(.alarm, alarm.encode())
        #expect(try await fault("alarms", of: cluster).contains("kvctl alarm disarm"))
        try await expectWell(cluster) { _ = try cluster.control("alarm", "disarm") }
        await client.connection.close()
    }

    @Test("finds a member that is close to its open file limit")
    func files() async throws {
        let cluster = try await ProcessCluster.started(
            size: 1, in: doctorDisk,
            launcher: ["/bin/sh", "-c", "ulimit -n 200; exec \"$0\" \"$@\""])
        var idle: [RawClient] = []
        for _ in 0..<115 { idle.append(try await .connect(port: cluster.clientPorts[0])) }
        #expect(try await fault("files", of: cluster).contains("open file limit of 800"))
        try await expectWell(cluster) { for client in idle { await client.connection.close() } }
    }

    /// A preloaded library. The file `slow` in `$MARTLET_TEST_DIRECTORY` delays disk syncs, and the
    /// file `ahead` advances the clock.
    private static let library = """
        #define _GNU_SOURCE
        #include <dlfcn.h>
        #include <errno.h>
        #include <stdarg.h>
        #include <stdio.h>
        #include <stdlib.h>
        #include <sys/syscall.h>
        #include <time.h>
        #include <unistd.h>

        static int is_on(const char *fault) {
            char path[4096];
            snprintf(path, sizeof path, "%s/%s", getenv("MARTLET_TEST_DIRECTORY"), fault);
            return access(path, F_OK) == 0;
        }

        /* Without kernel AIO, each batch is synced by fdatasync. */
        long syscall(long number, ...) {
            static long (*next)(long, ...);
            long more[6];
            va_list list;
            if (number == SYS_io_setup) {
                errno = ENOSYS;
                return -1;
            }
            if (!next) next = (long (*)(long, ...))dlsym(RTLD_NEXT, "syscall");
            va_start(list, number);
            for (int i = 0; i < 6; i++) more[i] = va_arg(list, long);
            va_end(list);
            return next(number, more[0], more[1], more[2], more[3], more[4], more[5]);
        }

        int fdatasync(int file) {
            static int (*next)(int);
            if (!next) next = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
            if (is_on("slow")) usleep(300000);
            return next(file);
        }

        int clock_gettime(clockid_t clock, struct timespec *time) {
            static int (*next)(clockid_t, struct timespec *);
            if (!next) next = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
            int result = next(clock, time);
            if (clock == CLOCK_REALTIME && is_on("ahead")) time->tv_sec += 60;
            return result;
        }
        """

    @Test("finds a slow disk and a clock that is ahead", .needs(.cc))
    func machine() async throws {
        let cluster = try ProcessCluster(size: 3, in: doctorDisk)
        func path(_ name: String) -> String { cluster.directory.appendingPathComponent(name).path }
        try Self.library.write(toFile: path("faults.c"), atomically: true, encoding: .utf8)
        let compiled = try run(
            "cc", ["-shared", "-fPIC", "-o", path("faults.so"), path("faults.c"), "-ldl"])
        try #require(compiled.code == 0, "\(compiled.errors)")
        try cluster.start(0)
        try cluster.start(1)
        cluster.environment = [
            "LD_PRELOAD": path("faults.so"), "MARTLET_TEST_DIRECTORY": cluster.directory.path,
        ]
        try cluster.start(2)
        try await cluster.waitUntilServing()
        let client = try await cluster.connect()
        func write() async throws {
            for number in 0..<20 { _ = try await client.put("key", "\(number)") }
        }

        try Data().write(to: URL(fileURLWithPath: path("slow")))
        let slow = Task {
            while !Task.isCancelled {
                try await write()
                try await Task.sleep(for: .milliseconds(100))
            }
        }
        #expect(try await fault("disks", of: cluster).contains("n2: its disk is slow"))
        try await expectWell(cluster) { try FileManager.default.removeItem(atPath: path("slow")) }
        slow.cancel()

        try Data().write(to: URL(fileURLWithPath: path("ahead")))
        let ahead = try await fault("clocks", of: cluster)
        #expect(ahead.contains("n2: its clock is 60 s ahead"), "\(ahead)")
        try await expectWell(cluster) { try FileManager.default.removeItem(atPath: path("ahead")) }
        await client.connection.close()
    }

    @Test(
        "finds a disk without space for the next log segments",
        .needs(.mounting))
    func room() async throws {
        let cluster = try ProcessCluster(size: 1, in: doctorDisk)
        let directory = cluster.dataDirectory(0)
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true)
        func mount(_ options: String, _ source: String = "martlet-test") throws {
            let result = try run("mount", ["-t", "tmpfs", "-o", options, source, directory])
            try #require(result.code == 0, "\(result.errors)")
        }
        try mount("size=150m")
        defer {
            cluster.kill9(0)
            _ = try? run("umount", ["--lazy", directory])
        }
        try await cluster.startAllAndWait()
        #expect(try await fault("disks", of: cluster).contains(directory))
        try await expectWell(cluster) { try mount("remount,size=600m") }
    }

    /// Starts mock members that report only etcd's status fields.
    private func plain(_ members: String...) throws -> (BackgroundCommand, folder: URL) {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent(
            "martlet-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        let arguments = [PythonScript.path("plain_members.py")] + members
        let command = try BackgroundCommand(
            URL(fileURLWithPath: "/usr/bin/env"), [PythonScript.interpreter] + arguments,
            in: folder)
        return (command, folder)
    }

    @Test(
        "skips the checks that etcd has no data for, but finds mixed versions",
        .needs(.pythonClients))
    func foreign() async throws {
        let ports = try Ports.free(2)
        func doctor() throws -> (output: String, errors: String, code: Int32) {
            try run(
                ProcessCluster.program("kvctl").path,
                ["doctor", "--endpoints", "127.0.0.1:\(ports[0])"])
        }
        for (version, code) in [("3.4.30", Int32(1)), ("3.5.1", 0)] {
            let (members, folder) = try plain("\(ports[0])=3.5.1", "\(ports[1])=\(version)")
            defer { try? FileManager.default.removeItem(at: folder) }
            var last = (output: "", errors: "", code: Int32(-1))
            try await eventually("\(last) \(members.errors)") {
                last = try doctor()
                return last.output.contains("2 of 2 voters respond")
            }
            #expect(last.code == code, "\(last)")
            let found = faults(last.output)
            if code == 0 {
                #expect(found.isEmpty)
                let unknown = last.output.split(separator: "\n").filter { $0.hasPrefix("unknown") }
                #expect(unknown.count == 8, "\(last.output)")
            } else {
                #expect(
                    found.count == 1
                        && found[0].contains(
                            "e2: runs API version 3.4.30, but other members run 3.5.1")
                )
            }
            members.send(SIGKILL)
            _ = try await members.exitCode()
        }
    }

    @Test(
        "doctor, endpoint status and the metrics show the release and the cluster version",
        .needs(.curl))
    func release() async throws {
        let cluster = try await ProcessCluster.started(size: 1, in: doctorDisk)
        let version = ClusterVersionRecord.newestVersion
        let line = #/all members run release 0\.12\.0.*; the cluster version is (\d+)/#
        try await eventually("the cluster version is raised") {
            try cluster.control("doctor").output.firstMatch(of: line).map { UInt32($0.1) }
                == version
        }
        let status = try cluster.control("endpoint", "status", "-w", "json").output
        #expect(status.contains(#""martletVersion":"0.12.0""#), "\(status)")
        #expect(status.contains(#""clusterVersion":\#(version)"#), "\(status)")
        let metrics = try ProcessCluster.probe(cluster.clientPorts[0], "/metrics").body
        #expect(metrics.contains(#"martlet_build_info{version="0.12.0",commit=""#))
        #expect(metrics.contains("\nmartlet_cluster_version \(version)\n"))
    }

    @Test("has JSON and table output, and finds an endpoint outside the cluster")
    func formats() async throws {
        let cluster = try await ProcessCluster.started(size: 1, in: doctorDisk)
        let json = try cluster.control("doctor", "-w", "json")
        let response = try #require(
            try JSONSerialization.jsonObject(with: Data(json.output.utf8)) as? [String: Any])
        #expect(response["healthy"] as? Bool == true)
        #expect((response["findings"] as? [Any])?.count == 13)
        #expect(try cluster.control("doctor", "-w", "table").output.contains("| quorum"))
        // An endpoint on which nothing listens.
        let port = try Ports.free(1)[0]
        let stray = try run(
            ProcessCluster.program("kvctl").path,
            ["doctor", "--endpoints", "\(cluster.endpoints),127.0.0.1:\(port)"])
        #expect(
            stray.code == 1 && stray.output.contains("reaches no member of this cluster"),
            "\(stray)")
        #expect(stray.output.contains("kvctl doctor --endpoints http://\(cluster.endpoints)"))
    }
}
