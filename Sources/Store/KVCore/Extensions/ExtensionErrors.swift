import EtcdWire

extension EtcdError {
    /// The lease has neither unconfirmed changes nor a last will.
    public static let willNotFound = EtcdError(
        code: .notFound,
        message: """
            martlet: this lease has no unconfirmed change or last will; it was already confirmed, \
            or never had one
            """)

    /// A confirmed commit has more changes than one entry can revert.
    public static func tooManyChanges(limit: Int) -> EtcdError {
        EtcdError(
            code: .invalidArgument,
            message: """
                martlet: a confirmed commit can change at most \(limit) keys; change fewer at a \
                time, or write without confirmation
                """)
    }

    /// The key already has an unconfirmed change.
    public static func unconfirmedChangeExists(key: [UInt8], lease: Int64) -> EtcdError {
        let id = leaseText(lease)
        return EtcdError(
            code: .failedPrecondition,
            message: """
                martlet: \(String(decoding: key, as: UTF8.self)) already has an unconfirmed \
                change; first confirm it (kvctl confirm \(id)) or revert it \
                (kvctl confirm \(id) --revert)
                """)
    }

    /// A request lists more key ranges than are allowed.
    static func tooManyRanges(limit: Int) -> EtcdError {
        EtcdError(
            code: .invalidArgument,
            message: "martlet: a request for changes can name at most \(limit) key ranges")
    }

    /// The key's validation rule changed after the receiving member had validated the value.
    static func ruleChanged(for key: ArraySlice<UInt8>) -> EtcdError {
        EtcdError(
            code: .aborted,
            message: """
                martlet: the validation rule for \(String(decoding: key, as: UTF8.self)) changed \
                while the write was in progress, and nothing was written; try again
                """)
    }
}
