import Glibc

/// Configures the Swift runtime's crash report. By default it shows the memory that registers point
/// to, which may contain a key or a value.
enum CrashReport {
    private static let variable = "SWIFT_BACKTRACE"

    /// Disables the register dump, unless `SWIFT_BACKTRACE` already controls it. The runtime reads
    /// its settings before `main`, so the process re-executes itself.
    static func disableMemoryDump() {
        let settings = getenv(variable).map { String(cString: $0) } ?? ""
        guard !settings.contains("registers="), !settings.contains("enable=no") else { return }
        let wanted = (settings.isEmpty ? "" : settings + ",") + "registers=none"
        var path = [CChar](repeating: 0, count: Int(PATH_MAX) + 1)
        guard setenv(variable, wanted, 1) == 0,
            readlink("/proc/self/exe", &path, Int(PATH_MAX)) > 0
        else { return }
        // `execv` returns only on failure. Continue then, because serving matters more than the
        // report.
        execv(path, CommandLine.unsafeArgv)
    }
}
