import MartletFilePlanning

/// The agent of 0.7.0 on a `ModelMachine`: its `ReloadGroup` unchanged, and the decisions of its
/// `FileDeployer`, `FileBatch`, marker and journal without their I/O.
struct ModelAgent {
    private typealias Results = [String: ReloadGroup.InstallResult]

    private let machine: ModelMachine
    private var markers: [String: [String: [UInt8]]] = [:]
    private var journal: [String: [UInt8]] = [:]
    private var settings: [String: FileSettings] = [:]
    /// By command, which is empty for none.
    private var groups: [String: ReloadGroup] = [:]

    init(on machine: ModelMachine) { self.machine = machine }

    mutating func restart() {
        groups = [:]
        settings = [:]
        for (path, old) in exchange(&journal, with: [:]) { try? machine.write(old, to: path) }
    }

    private func command(_ path: String) -> String {
        settings[path]?.template == path ? settings[path]?.command ?? "" : ""
    }

    mutating func define(_ path: String, _ new: FileSettings) {
        let old = command(path)
        settings[path] = new
        if old != command(path) { groups[old]?.forget(path) }
    }

    mutating func render(_ files: [String: [UInt8]], revisions: Set<Int64>, isForced: Bool) {
        for (path, contents) in files {
            let name = command(path)
            let initial = ReloadGroup(hasCommand: name != "", unfinished: markers[name])
            groups[name, default: initial]
                .setDesired(contents, at: path, hasCheck: settings[path]?.check != nil)
        }
    }

    func isUpToDate(_ path: String) -> Bool {
        groups[command(path)]?.condition(of: path) == .upToDate
    }

    func hasFailed(_ path: String) -> Bool {
        if case .failed = groups[command(path)]?.condition(of: path) { true } else { false }
    }

    mutating func step() throws(ModelMachine.Kill) -> ContinuousClock.Instant? {
        var times: [ContinuousClock.Instant?] = []
        for (name, var group) in groups.sorted(by: { $0.key > $1.key }) {
            switch group.next(at: machine.now) {
            case .wait(let time):
                times.append(time)
                continue
            case .install(let files):
                markers[name] = group.previousContents
                group.installed(files, try install(files, of: name), at: machine.now)
            case .reload: group.reloaded(try machine.run(name) ? nil : "failed", at: machine.now)
            case .restore(let files):
                for path in files.keys.sorted() { try machine.write(files[path], to: path) }
                group.restored(files.keys)
            }
            groups[name] = group
            markers[name] = group.isReloadDue ? group.previousContents : nil
            return machine.now
        }
        return times.compactMap(\.self).min()
    }

    private mutating func install(_ files: [String: [UInt8]], of name: String)
        throws(ModelMachine.Kill) -> Results
    {
        var pending = files
        var results: Results = [:]
        try attempt(files.keys.sorted(), name, &pending, &results)
        guard pending.count > 1 else { return results }
        for path in pending.keys.sorted() { try attempt([path], name, &pending, &results) }
        for omitted in pending.keys.sorted() where pending.count > 2 {
            try attempt(pending.keys.sorted().filter { $0 != omitted }, name, &pending, &results)
        }
        return results
    }

    private mutating func attempt(
        _ paths: [String], _ name: String, _ pending: inout [String: [UInt8]],
        _ results: inout Results
    ) throws(ModelMachine.Kill) {
        var placed: [String] = []
        let staged = paths.filter { settings[$0]?.check == .staged }
        for path in paths.filter({ !staged.contains($0) }) + staged {
            guard let contents = pending.removeValue(forKey: path) else { continue }
            if machine.disk[path] == contents {
                results[path] = .unchanged
            } else if staged.contains(path), try !machine.check(path, contents) {
                results[path] = .failed("rejected")
            } else {
                journal[path] = machine.disk[path]
                results[path] = .installed(before: machine.disk[path])
                placed.append(path)
                try machine.write(contents, to: path)
            }
        }
        let borrows = placed.contains { settings[$0]?.check == nil }
        var passes = true
        for path in FileCase.paths where settings[path]?.check != nil && command(path) == name {
            let isJudge = placed.contains(path) ? !staged.contains(path) : borrows
            if isJudge, passes { passes = try machine.check(path, machine.disk[path]) }
        }
        for path in placed {
            if !passes {
                pending[path] = machine.disk[path]
                results[path] = .failed("rejected")
                try machine.write(journal[path], to: path)
            }
            journal[path] = nil
        }
    }
}
