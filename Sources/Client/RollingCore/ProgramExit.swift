/// An exit code for kvctl, and its message if the program could not be started.
package struct ProgramExit: Sendable {
    package let lines: [String]
    package let status: Int32

    package init(lines: [String] = [], status: Int32) {
        self.lines = lines
        self.status = status
    }

    package var text: String { lines.joined(separator: "\n") }
}
