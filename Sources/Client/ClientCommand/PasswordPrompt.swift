import Glibc
import MartletSettings

/// Prompts for a password without echo. Uses the terminal even if stdin is redirected.
package enum PasswordPrompt {
    /// The codes of Ctrl-C, Ctrl-D, Backspace (two variants) and Ctrl-U.
    private static let interrupt: UInt8 = 3
    private static let end: UInt8 = 4
    private static let backspace: UInt8 = 8
    private static let erase: UInt8 = 127
    private static let clear: UInt8 = 21

    package static func ask(_ question: String) throws(CommandFailure) -> String {
        let terminal = open("/dev/tty", O_RDWR | O_CLOEXEC)
        var defaults = termios()
        guard terminal >= 0, tcgetattr(terminal, &defaults) == 0 else {
            if terminal >= 0 { close(terminal) }
            throw CommandFailure.usage("cannot prompt for the password without a terminal")
        }
        defer { close(terminal) }
        // Read Ctrl-C as a character, because its signal would exit with echo still disabled.
        var silent = defaults
        silent.c_lflag &= ~tcflag_t(ECHO | ICANON | ISIG)
        tcsetattr(terminal, TCSAFLUSH, &silent)
        defer {
            tcsetattr(terminal, TCSAFLUSH, &defaults)
            _ = write(terminal, "\n", 1)
        }
        _ = question.withCString { write(terminal, $0, strlen($0)) }
        guard let text = try line(terminal) else {
            tcsetattr(terminal, TCSAFLUSH, &defaults)
            exit(128 + SIGINT)
        }
        return String(rawBytes: text)
    }

    /// Prompts twice, to catch typing errors.
    package static func askForNew(of user: String) throws(CommandFailure) -> String {
        let first = try ask("Password of \(user): ")
        guard !first.isEmpty else { throw CommandFailure.usage("the password is empty") }
        guard try ask("Type password of \(user) again for confirmation: ") == first else {
            throw CommandFailure.usage("the passwords do not match; nothing was changed")
        }
        return first
    }

    /// Reads one line. Returns nil after Ctrl-C.
    private static func line(_ terminal: Int32) throws(CommandFailure) -> [UInt8]? {
        var text: [UInt8] = []
        while true {
            let typed = try FileIO.readSome(terminal, name: "the terminal")
            guard !typed.isEmpty else { throw emptyInput }
            for byte in typed {
                switch byte {
                case UInt8(ascii: "\n"), UInt8(ascii: "\r"): return text
                case interrupt: return nil
                case end: if text.isEmpty { throw emptyInput }
                case backspace, erase:
                    // Erase all bytes of a multibyte character.
                    while let last = text.popLast(), last & 0xc0 == 0x80 {}
                case clear: text = []
                default: text.append(byte)
                }
            }
        }
    }

    private static var emptyInput: CommandFailure { .usage("no password was entered") }
}
