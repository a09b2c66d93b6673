import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

@Suite("The scripts that build, start and install the programs", .needs(.python3), .serialized)
struct SetupScriptTests {
    private let scripts = Repository.url("Scripts").path

    @Test("installed programs need no Swift, and can be upgraded and removed")
    func installation() throws {
        try PythonScript.check("setup/installation.py", [scripts, PythonScript.programs])
    }

    @Test("cluster.sh remembers the base port that it advises")
    func ports() throws {
        let port = try Ports.consecutive(40).lowerBound
        try PythonScript.check(
            "setup/cluster_ports.py", [scripts, PythonScript.programs, "\(port)"])
    }

    @Test(
        "cluster.sh works without a login, or says that it needs one",
        arguments: [[], ["--tls"]])
    func withoutLogin(flags: [String]) throws {
        let port = try Ports.consecutive(30).lowerBound
        try PythonScript.check(
            "setup/cluster_login.py", [scripts, PythonScript.programs, "\(port)"] + flags)
    }

    @Test("cluster.sh ignores no argument, and it and kvctl report a lost quorum")
    func arguments() throws {
        let port = try Ports.consecutive(30).lowerBound
        try PythonScript.check(
            "setup/cluster_arguments.py", [scripts, PythonScript.programs, "\(port)"])
    }

    @Test("SwiftPM runs only if a source or a program has changed")
    func rebuilds() throws { try PythonScript.check("setup/rebuilds.py", [scripts]) }
}
