import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

/// Builds the Debian package from the programs under test and unpacks it in a temporary directory.
@Suite("The Debian package", .needs(.packaging, .python3), .serialized)
struct PackageTests {
    private static let root = Repository.root

    /// The unpacked package. Its directory is removed on deinitialization.
    private final class Unpacked {
        let folder = FileManager.default.temporaryDirectory
            .appendingPathComponent("martlet-\(UUID().uuidString)")
        var package = ""
        func path(_ name: String) -> String { folder.appendingPathComponent("root/" + name).path }
        deinit { try? FileManager.default.removeItem(at: folder) }
    }

    private func unpack() throws -> Unpacked {
        let unpacked = Unpacked()
        let programs = ProcessCluster.program("kvserver").deletingLastPathComponent().path
        let made = try run(
            Self.root.appendingPathComponent("Scripts/package.sh").path,
            ["--bin", programs, "--out", unpacked.folder.path], limitSeconds: scriptLimitSeconds)
        try #require(made.code == 0, "\(made)")
        unpacked.package = made.output.trimmingCharacters(in: .whitespacesAndNewlines)
        let extracted = try run("dpkg-deb", ["-x", unpacked.package, unpacked.path("")])
        try #require(extracted.code == 0, "\(extracted)")
        return unpacked
    }

    private static let units =
        "martlet-backup.timer martlet-backup.service kvagent.service martlet.service"

    @Test(
        "an upgrade restarts the member and the agent, and removal stops them, if policy-rc.d allows",
        arguments: [
            (["postinst", "configure", "0.0.1"], ["try-restart martlet.service kvagent.service"]),
            (["prerm", "remove"], ["stop \(units)", "--no-reload disable \(units)"]),
            (["postinst", "configure"], []), (["prerm", "upgrade", "0.2.0"], []),
        ], [true, false])
    func maintainerScripts(step: (arguments: [String], calls: [String]), isAllowed: Bool) throws {
        let path = Self.root.appendingPathComponent("Packaging/maintainer/\(step.arguments[0])")
            .path
        // Functions and scripts replace the commands that would change this machine.
        let script =
            """
            export DPKG_ROOT=$(mktemp -d); trap 'rm -r "$DPKG_ROOT"' EXIT
            mkdir -p "$DPKG_ROOT/usr/sbin"; cd "$DPKG_ROOT/usr/sbin"; PATH=$PWD:$PATH
            printf '#!/bin/sh\\necho "$*"' > systemctl
            printf '#!/bin/sh\\nexit \(isAllowed ? 0 : 101)' > policy-rc.d
            chmod +x systemctl policy-rc.d; getent() { :; }; install() { :; }

            """
            + (try String(contentsOfFile: path, encoding: .utf8))
            .replacing("/run/systemd/system", with: "/")
        let result = try run("sh", ["-c", script] + step.arguments)
        let calls = result.output.split(separator: "\n").filter { $0.contains(".service") }
        #expect(result.code == 0, "\(result.errors)")
        #expect(
            calls.map { String($0) } == step.calls.filter { isAllowed || $0.contains("disable") })
    }

    @Test("has working settings, units, manual pages and completions")
    func content() async throws {
        let unpacked = try unpack()
        try checkCompanions(unpacked)
        #expect(try run("dpkg-deb", ["-I", unpacked.package]).output.contains("libyaml-0-2"))
        let conffiles = try run("dpkg-deb", ["-I", unpacked.package, "conffiles"])
        #expect(
            conffiles.output
                == "/etc/martlet/martlet.yaml\n/etc/default/kvagent\n/etc/default/martlet-backup\n")

        let version = try run("dpkg-deb", ["-f", unpacked.package, "Version"]).output
        #expect(
            try run(unpacked.path("usr/bin/kvagent"), ["--version"]).output
                .hasPrefix("kvagent version: \(version)"))

        // systemd-analyze reports unknown directives and missing programs.
        let units: [String] = try [
            "martlet.service", "martlet-backup.service", "martlet-backup.timer",
        ].map {
            let unit = unpacked.folder.appendingPathComponent($0).path
            try String(
                contentsOfFile: unpacked.path("usr/lib/systemd/system/" + $0), encoding: .utf8
            )
            .replacing("/usr/bin/", with: unpacked.path("usr/bin") + "/")
            .write(toFile: unit, atomically: true, encoding: .utf8)
            return unit
        }
        let verdict = try run("systemd-analyze", ["verify", "--man=no"] + units)
        #expect(verdict.code == 0 && !verdict.errors.contains("martlet"), "\(verdict)")

        for (shell, path) in [
            ("bash", "bash-completion/completions/kvserver"),
            ("bash", "bash-completion/completions/kvctl"),
        ] {
            let script = try run(shell, ["-n", unpacked.path("usr/share/" + path)])
            #expect(script.code == 0, "\(script)")
        }
        for page in ["man8/kvserver.8.gz", "man1/kvctl.1.gz"] {
            let text = try run("zcat", [unpacked.path("usr/share/man/" + page)]).output
            #expect(text.contains(".SH EXIT STATUS") || text.contains("EXIT CODES"))
        }

        // Use the packaged settings, with only the paths and ports replaced.
        let ports = try Ports.free(2)
        let file = unpacked.path("etc/martlet/martlet.yaml")
        let settings = try String(contentsOfFile: file, encoding: .utf8)
            .replacing("/var/lib/martlet", with: unpacked.path("data"))
            .replacing("localhost:2379", with: "127.0.0.1:\(ports[0])")
            .replacing("localhost:2380", with: "127.0.0.1:\(ports[1])")
        try settings.write(toFile: file, atomically: true, encoding: .utf8)
        let check = try run(unpacked.path("usr/bin/kvserver"), ["check", "--config-file", file])
        #expect(check.code == 0 && !check.output.contains("note"), "\(check)")

        let server = Process()
        server.executableURL = URL(fileURLWithPath: unpacked.path("usr/bin/kvserver"))
        server.arguments = ["--config-file", file]
        server.standardError = FileHandle.nullDevice
        try server.run()
        defer { server.terminate() }
        try await eventually("the member serves") {
            let put = try? run(
                unpacked.path("usr/bin/kvctl"),
                ["--endpoints", "127.0.0.1:\(ports[0])", "put", "key", "value"])
            return put?.code == 0
        }

        // The backup unit's command, with the variables of its settings file.
        let backup = try run(
            "sh",
            [
                "-ec",
                """
                . "$0/etc/default/martlet-backup"
                BACKUP_DIRECTORY=$0/${BACKUP_DIRECTORY##*/}
                eval "$0$(sed -n 's/^ExecStart=//p' "$0/usr/lib/systemd/system/martlet-backup.service")"
                """, unpacked.path(""),
            ], environment: ["MARTLET_ENDPOINTS": "127.0.0.1:\(ports[0])"])
        #expect(backup.code == 0 && backup.output.contains("/martlet/martlet-2"), "\(backup)")
    }

    /// Symbols, SBOM and the static kvctl. `Scripts/test.sh --interop` resolves a crash and checks
    /// the SBOM's schema.
    private func checkCompanions(_ unpacked: Unpacked) throws {
        #expect(
            !(try run("readelf", ["-S", unpacked.path("usr/bin/kvserver")]).output.contains(
                ".symtab")))
        let symbols = try run(
            "dpkg-deb", ["-c", unpacked.package.replacing("/martlet_", with: "/martlet-dbgsym_")])
        #expect(symbols.output.matches(of: #/\.debug\n/#).count == 4, "\(symbols)")
        let sbom = try String(
            contentsOfFile: unpacked.path("usr/share/doc/martlet/martlet.cdx.json"), encoding: .utf8
        )
        #expect(sbom.matches(of: #/pkg:github/google/boringssl@[0-9a-f]{40}/#).count == 2)

        #expect(access(unpacked.path("usr/lib/martlet/swift-backtrace"), X_OK) == 0)

        // Tests/Deployment runs this one in other root directories.
        let archive: String = unpacked.package.replacing("/martlet_", with: "/martlet-static_")
        #expect(try run("dpkg-deb", ["-x", archive, unpacked.path("")]).code == 0)
        let portable: String = unpacked.path("usr/lib/martlet/kvctl")
        #expect(try run(portable, ["--version"]).code == 0)
        #expect(!(try run("readelf", ["-l", portable]).output.contains("INTERP")))

        // One import of Foundation, here or in a dependency, adds 40 MB of ICU data to a program.
        for program in ["kvserver", "kvctl", "kvagent"] {
            let path: String = unpacked.path("usr/bin/" + program)
            let libraries: String = try run("readelf", ["-d", path]).output
            #expect(libraries.contains("libc.so") && !libraries.contains("libswift"), "\(program)")
            #expect(try run("grep", ["-q", "icudt", path]).code == 1, "\(program)")
        }
    }
}
