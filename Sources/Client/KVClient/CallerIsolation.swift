/// Calls an application's closure on the actor of the application's call.
///
/// A plain call is not enough. Swift 6.3 omits the switch back to the actor between two `await`s,
/// and a `nonisolated(nonsending)` closure assumes that it is there already. The precondition is
/// synchronous code, which keeps that switch.
package func callIsolated<Argument: Sendable, Value: Sendable>(
    _ closure: nonisolated(nonsending) (Argument) async throws -> Value, with argument: Argument,
    isolation: isolated (any Actor)? = #isolation
) async throws -> Value {
    isolation?.preconditionIsolated()
    return try await closure(argument)
}
