import Foundation
import MartletProcessSupport

/// Runs nginx in a test directory, with the upstream file that the agent renders.
final class Nginx {
    private let port: Int
    private let configuration: String
    private let logFile: String
    let upstreamFile: String
    /// The nginx command with this configuration, for checks and signals.
    let command: String

    init(_ folder: URL, port: Int) throws {
        self.port = port
        let home = folder.appendingPathComponent("nginx")
        try FileManager.default.createDirectory(at: home, withIntermediateDirectories: true)
        upstreamFile = home.appendingPathComponent("upstream.conf").path
        configuration = home.appendingPathComponent("nginx.conf").path
        logFile = home.appendingPathComponent("error.log").path
        let program = ForeignTool.nginxPath
        command = "\(program) -e \(logFile) -c \(configuration)"
        try """
        pid \(home.path)/pid;
        error_log \(logFile) notice;
        daemon on;
        worker_processes 1;
        events { worker_connections 256; }
        http {
          access_log off;
          client_body_temp_path \(home.path)/body;
          proxy_temp_path \(home.path)/proxy;
          fastcgi_temp_path \(home.path)/fastcgi;
          uwsgi_temp_path \(home.path)/uwsgi;
          scgi_temp_path \(home.path)/scgi;
          include \(upstreamFile);
          server {
            listen 127.0.0.1:\(port);
            location /instances { return 200 "$pid$instances"; }
            location / {
              proxy_pass http://web;
              proxy_connect_timeout 4s;
              proxy_read_timeout 4s;
              proxy_next_upstream error timeout http_500;
            }
          }
        }
        """.write(toFile: configuration, atomically: true, encoding: .utf8)
    }

    deinit { _ = try? run("sh", ["-c", "\(command) -s stop"]) }

    /// Reloads nginx, or starts it.
    var reload: String { "\(command) -s reload || \(command)" }

    let template = """
        upstream web {
        {{- range service "web"}}
          server {{.Address}}:{{.Port}};{{end}}
        }
        map "" $instances { default "{{range service "web"}},{{.Address}}:{{.Port}}{{end}}"; }

        """

    var log: String { (try? String(contentsOfFile: logFile, encoding: .utf8)) ?? "" }

    /// The sorted addresses in the loaded upstream, or nil while nginx is down or reloading.
    /// During a reload, the old worker accepts requests beside the new one.
    func activeAddresses() throws -> [String]? {
        let response = try get("/instances")
        guard response.code == "200" else { return nil }
        let fields = response.text.components(separatedBy: ",")
        let log = log
        let workers = log.matches(of: /start worker process (\d+)/).map { String($0.1) }
        let running = workers.filter { !log.contains("process \($0) exited") }
        guard running == [fields[0]] else { return nil }
        return fields.dropFirst().sorted()
    }

    func get(_ path: String = "/") throws -> (code: String, text: String) {
        let result = try run(
            "curl", ["-s", "-w", " %{http_code}", "http://127.0.0.1:\(port)\(path)"])
        let parts = result.output.split(separator: " ")
        return (String(parts.last ?? ""), String(parts.first ?? ""))
    }

    /// Sends requests in a loop until it is cancelled and has sent more than ten.
    func visitor() -> Task<(count: Int, failures: [String]), Never> {
        let port = port
        return Task.detached {
            var (count, failures) = (0, [String]())
            while !Task.isCancelled || count <= 10 {
                let result = try? run(
                    "curl",
                    [
                        "-s", "-o", "/dev/null", "-w", "%{http_code}",
                        "http://127.0.0.1:\(port)/",
                    ])
                count += 1
                if result?.output != "200" { failures.append(result?.output ?? "no response") }
                try? await Task.sleep(for: .milliseconds(20))
            }
            return (count, failures)
        }
    }
}
