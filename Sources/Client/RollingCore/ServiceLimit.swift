/// What the service of `--service` allows, if that is less than `--max-unavailable`.
package struct ServiceLimit: Equatable, Sendable {
    /// How many instances may have a turn, this one included.
    let turns: Int
    /// The stall that the status shows if that is none.
    let cause: String

    package init(turns: Int, cause: String) {
        self.turns = turns
        self.cause = cause
    }
}
