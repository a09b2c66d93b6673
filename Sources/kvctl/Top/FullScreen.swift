import Glibc

/// The terminal's alternate screen, which leaves the scrollback as it was.
enum FullScreen {
    /// The size assumed for a terminal that does not report one.
    private static let defaultSize: (height: Int, width: Int) = (24, 80)

    static var isAvailable: Bool {
        Output.isTerminal(STDOUT_FILENO) && getenv("TERM").map { String(cString: $0) } != "dumb"
    }

    static var size: (height: Int, width: Int) {
        var window: winsize = winsize()
        guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &window) == 0, window.ws_row > 0,
            window.ws_col > 0
        else { return defaultSize }
        return (Int(window.ws_row), Int(window.ws_col))
    }

    /// Also hides the cursor, and turns off wrapping, because a character may fill two columns.
    static func enter() {
        // Ctrl-Z would hand the terminal to the shell in this state.
        signal(SIGTSTP, SIG_IGN)
        Output.write("\u{1b}[?1049h\u{1b}[?25l\u{1b}[?7l")
    }

    static func leave() {
        Output.write("\u{1b}[?7h\u{1b}[?25h\u{1b}[?1049l")
        signal(SIGTSTP, SIG_DFL)
    }

    /// Replaces the screen's content with lines that are escaped already.
    static func draw(_ lines: [String]) {
        Output.write("\u{1b}[H\u{1b}[J" + lines.joined(separator: "\n"))
    }
}
