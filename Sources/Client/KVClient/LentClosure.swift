/// Lets another task call a closure that is neither escaping nor `Sendable`.
///
/// That is safe because the closure's owner is suspended meanwhile, and a closure that belongs to
/// an actor switches to it when it is called.
final class LentClosure<Argument: Sendable, Value: Sendable>: @unchecked Sendable {
    private var closure: ((Argument) async throws -> Value)?

    private init(_ closure: @escaping (Argument) async throws -> Value) { self.closure = closure }

    /// `borrower` may call the closure once, and must wait for that call.
    static func lend(
        _ closure: (Argument) async throws -> Value,
        isolation: isolated (any Actor)? = #isolation,
        to borrower: @Sendable (LentClosure) async throws -> Value
    ) async throws -> Value {
        try await withoutActuallyEscaping(closure) { closure in
            // Capturing it keeps this scope on the owner's actor.
            _ = isolation
            let lent = LentClosure(closure)
            // A finished task may release what it has captured only later.
            defer { lent.closure = nil }
            return try await borrower(lent)
        }
    }

    func call(_ argument: Argument) async throws -> Value {
        guard let closure = closure.take() else {
            preconditionFailure("a lent closure was called twice, or after its owner had resumed")
        }
        return try await closure(argument)
    }
}
