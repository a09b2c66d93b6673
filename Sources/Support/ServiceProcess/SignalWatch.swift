import Dispatch
import Glibc

/// Calls a handler for chosen signals, which then no longer terminate the process.
///
/// A signal that arrives before the handler is installed has its default action. Do not ignore the
/// signals first: one that arrived in between would be lost, and its sender would wait forever for
/// the process to exit.
package final class SignalWatch {
    private var sources: [DispatchSourceSignal] = []

    /// Returns when the handler is installed.
    package init(signals: [Int32], handler: @escaping @Sendable (Int32) -> Void) {
        let registered = DispatchGroup()
        for number in signals {
            let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
            source.setEventHandler { handler(number) }
            registered.enter()
            source.setRegistrationHandler { registered.leave() }
            source.resume()
            sources.append(source)
        }
        registered.wait()
    }

    /// Restores the signals' default actions.
    package func cancel() { for source in sources { source.cancel() } }
}
