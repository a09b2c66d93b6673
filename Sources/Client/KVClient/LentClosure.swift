/// Lets another task call a closure that is neither escaping nor `Sendable`.
///
/// That is safe because the closure's owner is suspended meanwhile, and the call runs on the owner's
/// actor. The closure does not switch to that actor by itself unless it has captured it, although it
/// may have captured a part of the actor's state.
final class LentClosure<Argument: Sendable, Value: Sendable>: @unchecked Sendable {
    /// A wrapper of the owner's closure, because Swift 6.2 crashes in `withoutActuallyEscaping` of
    /// a `nonisolated(nonsending)` one.
    private typealias Closure = (Argument) async throws -> Value

    private var closure: Closure?
    private let owner: (any Actor)?

    private init(_ closure: @escaping Closure, owner: (any Actor)?) {
        self.closure = closure
        self.owner = owner
    }

    /// `borrower` may call the closure once, and must wait for that call.
    static func lend(
        _ closure: nonisolated(nonsending) (Argument) async throws -> Value,
        isolation: isolated (any Actor)? = #isolation,
        to borrower: @Sendable (LentClosure) async throws -> Value
    ) async throws -> Value {
        try await lend(from: isolation, to: borrower) { argument in
            try await callIsolated(closure, with: argument, isolation: isolation)
        }
    }

    private static func lend(
        from owner: isolated (any Actor)?,
        to borrower: @Sendable (LentClosure) async throws -> Value, wrapper closure: Closure
    ) async throws -> Value {
        try await withoutActuallyEscaping(closure) { closure in
            let lent = LentClosure(closure, owner: owner)
            // A finished task may release what it has captured only later.
            defer { lent.closure = nil }
            return try await borrower(lent)
        }
    }

    func call(_ argument: Argument) async throws -> Value {
        try await call(argument, on: owner)
    }

    private func call(_ argument: Argument, on actor: isolated (any Actor)?) async throws -> Value {
        guard let closure = closure.take() else {
            preconditionFailure("a lent closure was called twice, or after its owner had resumed")
        }
        return try await closure(argument)
    }
}
