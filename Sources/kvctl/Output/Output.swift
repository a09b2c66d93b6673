import Glibc
import MartletClientCommand
import MartletServiceProcess
import MartletSettings

/// The output streams. Data goes to stdout, and everything else to stderr.
enum Output {
    /// Writes data to stdout, unescaped.
    static func write(_ bytes: [UInt8]) {
        put(bytes, to: STDOUT_FILENO)
    }

    static func write(_ text: String) {
        put(text.rawBytes, to: STDOUT_FILENO)
    }

    /// Prints one line on stderr. Like all text on stderr, it is escaped here.
    static func note(_ text: String) { note(lines: [text]) }

    static func note(lines: [String]) {
        put(TerminalLines.bytes(lines), to: STDERR_FILENO)
    }

    /// Prints a prompt or progress text on stderr, without a newline.
    static func hint(_ text: String) {
        put(Style.plain(text), to: STDERR_FILENO)
    }

    /// Prints a `Printer`'s output, which is already escaped, on stderr.
    static func preview(_ printed: [UInt8]) { put(printed, to: STDERR_FILENO) }

    /// Erases what `hint` wrote.
    static func clearHint() { put(Array("\r\u{1b}[K".utf8), to: STDERR_FILENO) }

    /// Prints an error, with the program's name as its prefix.
    static func printError(_ text: String) { printError(lines: [text]) }

    /// In the journal, an error is a warning unless it ends kvctl.
    static func printError(lines: [String], as priority: JournalPriority = .warning) {
        let prefix: [UInt8] = Style.error("kvctl:", on: STDERR_FILENO) + [UInt8(ascii: " ")]
        let marked: [String] = lines.prefix(1) + lines.dropFirst().map { priority.prefix + $0 }
        put(Array(priority.prefix.utf8) + prefix + TerminalLines.bytes(marked), to: STDERR_FILENO)
    }

    static func isTerminal(_ descriptor: Int32) -> Bool {
        isatty(descriptor) == 1
    }

    private static func put(_ bytes: [UInt8], to descriptor: Int32) {
        var position = 0
        while position < bytes.count {
            // The length is that of the buffer, so write cannot overrun it.
            let count = bytes[position...].withUnsafeBytes {
                Glibc.write(descriptor, $0.baseAddress, $0.count)
            }
            if count > 0 {
                position += count
            } else if errno == EAGAIN {
                // Another process made the terminal non-blocking; wait until it is writable.
                var waiting = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                _ = poll(&waiting, 1, -1)
            } else if errno != EINTR {
                // A closed stderr does not stop the command.
                guard descriptor == STDOUT_FILENO else { return }
                // A reader may exit early, as in `kvctl get … | head`.
                if errno != EPIPE {
                    let cause: String = FileIO.failure("cannot write to", "standard output").text
                    printError("\(cause); any change that this command has made stays in effect")
                }
                exit(ExitStatus.failure)
            }
        }
    }
}

/// Buffers many lines for stdout.
struct BufferedOutput {
    private static let pieceBytes = 1 << 16
    /// The bytes that have not been written yet.
    private(set) var bytes: [UInt8] = []

    /// Appends an escaped line.
    mutating func line(_ text: String) { line(Style.plain(text)) }

    /// Appends a line without escaping it.
    mutating func line(_ content: [UInt8]) {
        bytes += content
        bytes.append(UInt8(ascii: "\n"))
        if bytes.count >= Self.pieceBytes { flush() }
    }

    mutating func raw(_ more: some Sequence<UInt8>) {
        bytes += more
        if bytes.count >= Self.pieceBytes { flush() }
    }

    /// Writes the buffer. The caller must call this after the last line.
    mutating func flush() {
        Output.write(bytes)
        bytes.removeAll(keepingCapacity: true)
    }
}

/// Escapes text, and colors it on a terminal unless `NO_COLOR` is set.
enum Style {
    static func plain(_ text: String) -> [UInt8] {
        var bytes: [UInt8] = []
        TerminalLines.append(text, to: &bytes)
        return bytes
    }

    static func error(_ text: String, on descriptor: Int32) -> [UInt8] {
        paint(text, "31", descriptor)
    }

    static func added(_ text: String, on descriptor: Int32) -> [UInt8] {
        paint(text, "32", descriptor)
    }

    static func removed(_ text: String, on descriptor: Int32) -> [UInt8] {
        paint(text, "31", descriptor)
    }

    static func changed(_ text: String, on descriptor: Int32) -> [UInt8] {
        paint(text, "33", descriptor)
    }

    static func directory(_ text: String, on descriptor: Int32) -> [UInt8] {
        paint(text, "34", descriptor)
    }

    /// Computed once, because some commands color millions of lines.
    private static let isPainted = [STDOUT_FILENO, STDERR_FILENO].map { descriptor in
        (descriptor, Output.isTerminal(descriptor) && getenv("NO_COLOR") == nil)
    }

    private static func paint(_ text: String, _ code: String, _ descriptor: Int32) -> [UInt8] {
        guard isPainted.contains(where: { $0 == (descriptor, true) }) else { return plain(text) }
        return [UInt8]("\u{1b}[\(code)m".utf8) + plain(text) + [UInt8]("\u{1b}[0m".utf8)
    }
}
