import Glibc
import MartletWatchdog
import Testing

@Suite("The watchdog of kvsim and kvfuzz")
struct WatchdogTests {
    @Test("ends a computation that exceeds its CPU time, even if signals were blocked")
    func computation() async {
        await #expect(processExitsWith: .signal(Watchdog.signal)) {
            var signals = sigset_t()
            sigfillset(&signals)
            pthread_sigmask(SIG_BLOCK, &signals, nil)
            let end = clock() + 10 * CLOCKS_PER_SEC
            Watchdog.allow(cpuSeconds: 1)
            while clock() < end {}
        }
    }

    @Test("spares a process that gets no CPU for longer than its limit")
    func pause() async {
        await #expect(processExitsWith: .success) {
            Watchdog.allow(cpuSeconds: 1)
            try await Task.sleep(for: .seconds(2))
        }
    }
}
