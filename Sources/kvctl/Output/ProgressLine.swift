import Glibc

/// A progress line on stderr. It is shown only on a terminal.
struct ProgressLine {
    private let isShown = Output.isTerminal(STDERR_FILENO)
    private var text = ""

    /// Replaces the line's text.
    mutating func show(_ newText: String) {
        guard isShown, newText != text else { return }
        text = newText
        draw()
    }

    /// Clears the line while `body` prints, and then redraws it.
    func interrupt(_ body: () -> Void) {
        clear()
        body()
        draw()
    }

    /// Removes the line.
    mutating func finish() {
        clear()
        text = ""
    }

    private func clear() {
        if isShown { Output.clearHint() }
    }

    private func draw() {
        clear()
        if isShown { Output.hint(text) }
    }
}
