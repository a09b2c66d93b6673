import Glibc
import KVClient
import MartletSettings
import MartletTextDecoding

/// A file of saved connection settings, with one line per flag: `endpoints: https://10.0.0.1:2379`.
/// Shell syntax (`export ETCDCTL_ENDPOINTS=…`) is accepted too.
package struct Profile {
    /// Flags that a profile may hold.
    static let flags: [String] = [
        "endpoints", "cacert", "cert", "key", "insecure-skip-tls-verify", "user", "password",
    ]
    /// The flags whose value is a file path.
    private static let files: Set<String> = ["cacert", "cert", "key"]
    static let syntaxRemedy: String = "correct or remove that line"
    private static let defaultName = "default"
    private static let fileExtension = ".conf"

    let path: String
    /// False for a pipe, which can be read only once.
    private(set) var isRegularFile: Bool = true
    private var lines: [String: (number: Int, text: String)] = [:]
    /// Every line as it was read, including comments.
    private var source: [String] = []

    /// The profile's value for a flag.
    package subscript(flag: String) -> EnvironmentDefaults.Setting? {
        lines[flag].flatMap { line in
            line.text.isEmpty
                ? nil
                : .init(
                    source: "\(path):\(line.number): \(flag)", text: line.text, isInProfile: true)
        }
    }

    /// The file's lines, except those that set one of these flags.
    package func source(without flags: [String]) -> [String] {
        let numbers: [Int] = flags.compactMap { lines[$0]?.number }
        return source.indices.filter { !numbers.contains($0 + 1) }.map { source[$0] }
    }

    /// Loads a profile by name or path. Without either, loads `default` if it exists.
    package static func load(
        _ name: String?, mayBlock: Bool = true,
        environment: (String) -> String? = EnvironmentDefaults.environment
    ) throws(KVClientError) -> Profile? {
        let folder = directory(environment)
        let path: String
        if let name, name.contains("/") {
            path = name
        } else if let folder {
            path = "\(folder)/\(name ?? defaultName)\(fileExtension)"
        } else if let name {
            throw invalidSetting(
                "cannot locate the connection profile \(name): neither HOME nor XDG_CONFIG_HOME is set",
                "pass the path of the file to --profile")
        } else {
            return nil
        }
        var status = stat()
        if stat(path, &status) != 0 {
            let reason = errno
            let isMissing: Bool = reason == ENOENT || reason == ENOTDIR
            if name == nil, isMissing { return nil }
            throw invalidSetting(
                "cannot read the connection profile \(path): \(String(cString: strerror(reason)))",
                isMissing
                    ? remedy(for: folder, besides: path)
                    : "check that the user who runs this command can reach that path")
        }
        // Reading a pipe again would wait for ever.
        let isRegularFile: Bool = status.st_mode & S_IFMT == S_IFREG
        guard mayBlock || isRegularFile else { return nil }
        var profile: Profile
        do throws(CommandFailure) {
            profile = try Profile(
                path: path, bytes: try FileIO.read(path), environment: environment)
        } catch {
            let isDenied: Bool = access(path, R_OK) != 0
            throw invalidSetting(
                error.text,
                isDenied ? "make the user who runs this command its owner" : syntaxRemedy)
        }
        guard !profile.holdsPassword || isPrivate(owner: status.st_uid, mode: status.st_mode) else {
            throw invalidSetting(
                "\(path) contains a password and is readable by other users",
                (status.st_uid == geteuid()
                    ? "" : "make the user who runs this command its owner, and ")
                    + "run: chmod 600 \(path.shellQuoted)"
                    + (status.st_uid == 0
                        ? " (for a Kubernetes Secret, set defaultMode: 0440 and fsGroup)" : ""))
        }
        profile.isRegularFile = isRegularFile
        return profile
    }

    /// A Secret volume and systemd's `LoadCredential=` grant access to a file of root's through its
    /// group or an ACL. Both show as mode 0440.
    package static func isPrivate(owner: uid_t, mode: mode_t) -> Bool {
        let isMountedSecret: Bool = owner == 0 && mode & 0o777 == 0o440
        return mode & 0o077 == 0 || isMountedSecret
    }

    package init(
        path: String, bytes: [UInt8],
        environment: (String) -> String? = EnvironmentDefaults.environment
    ) throws(CommandFailure) {
        self.path = path
        let text: String
        do { text = String(rawBytes: try TextEncoding.utf8.decode(bytes)) } catch {
            throw .usage("\(path):\(error.line): \(error)")
        }
        let parts = text.split(omittingEmptySubsequences: false) {
            ["\n", "\r\n", "\r"].contains($0)
        }
        for line in parts.dropLast(parts.last == "" ? 1 : 0).map(String.init) {
            source.append(line)
            try take(line, source.count, environment)
        }
    }

    package var holdsPassword: Bool {
        self["password"] != nil || self["user"]?.text.contains(":") == true
    }

    private mutating func take(
        _ line: String, _ number: Int, _ environment: (String) -> String?
    ) throws(CommandFailure) {
        let line = line.trimmed
        guard !line.isEmpty, !line.hasPrefix("#") else { return }
        guard let separator = line.firstIndex(where: { $0 == ":" || $0 == "=" }) else {
            throw .usage("\(path):\(number): \"\(line)\" is not of the form NAME: VALUE")
        }
        let name = Self.flag(String(line[..<separator]))
        guard Self.flags.contains(name) else {
            let nearest = NearestName.find(name, among: Self.flags)
            throw .usage(
                "\(path):\(number): unknown setting \(name); "
                    + (nearest.map { "did you mean \($0)?" }
                        ?? "valid settings are \(Self.flags.joined(separator: ", "))"))
        }
        guard lines[name] == nil else {
            throw .usage("\(path):\(number): \(name) is set twice")
        }
        var value = String(line[line.index(after: separator)...]).trimmed
        for quote in ["\"", "'"] where value.count > 1 && value.hasPrefix(quote) {
            if value.hasSuffix(quote) { value = String(value.dropFirst().dropLast()) }
        }
        lines[name] = (number, Self.files.contains(name) ? file(value, environment) : value)
    }

    /// Normalizes a setting's name: `export ETCDCTL_CACERT`, `--cacert` and `cacert` are
    /// equivalent.
    private static func flag(_ name: String) -> String {
        var name = name.trimmed.lowercased().replacing("_", with: "-")
        for prefix in ["export ", "martlet-", "etcdctl-", "--"] where name.hasPrefix(prefix) {
            name = String(name.dropFirst(prefix.count)).trimmed
        }
        return name
    }

    /// Resolves a path against the profile's directory, so that it does not depend on the working
    /// directory.
    private func file(_ text: String, _ environment: (String) -> String?) -> String {
        if text.hasPrefix("~/"), let home = environment("HOME") {
            return home + text.dropFirst()
        }
        guard !text.isEmpty, !text.hasPrefix("/"), let slash = path.lastIndex(of: "/") else {
            return text
        }
        return path[...slash] + text
    }

    // MARK: - Profile directory

    private static func directory(_ environment: (String) -> String?) -> String? {
        // The XDG specification says to ignore a relative path.
        if let directory = environment("XDG_CONFIG_HOME"), directory.hasPrefix("/") {
            return directory + "/martlet"
        }
        guard let home = environment("HOME"), !home.isEmpty else { return nil }
        return home + "/.config/martlet"
    }

    private static func remedy(for folder: String?, besides path: String) -> String {
        var names: [String] = []
        if let folder, let directory = opendir(folder) {
            defer { closedir(directory) }
            while let entry = readdir(directory) {
                let name = withUnsafePointer(to: &entry.pointee.d_name) {
                    $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(rawCString: $0) }
                }
                if name.hasSuffix(fileExtension) {
                    names.append(String(name.dropLast(fileExtension.count)))
                }
            }
        }
        return names.isEmpty
            ? "create that file with a line such as: endpoints: http://127.0.0.1:2379"
            : "available profiles: \(names.sorted().joined(separator: ", "))"
    }

    private static func invalidSetting(_ cause: String, _ remedy: String) -> KVClientError {
        KVClientError(.invalidEndpoint, cause: cause, remedy: remedy)
    }
}

extension String {
    fileprivate var trimmed: String {
        let isSpace = { (character: Character) in character == " " || character == "\t" }
        guard let first = firstIndex(where: { !isSpace($0) }),
            let last = lastIndex(where: { !isSpace($0) })
        else { return "" }
        return String(self[first...last])
    }
}
