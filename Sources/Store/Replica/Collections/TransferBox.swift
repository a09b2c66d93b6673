/// Moves a value to another thread without leaving a copy: a store is noncopyable, and a copy of a
/// recovered log would retain its memory.
///
/// `@unchecked Sendable`: the value is stored before the box changes threads, and the receiver
/// takes it out once. The mechanism that passes the box orders the two accesses.
final class TransferBox<Value: ~Copyable>: @unchecked Sendable {
    private var value: Value?

    init(_ value: consuming Value) { self.value = consume value }

    func take() -> Value {
        guard let value = value.take() else { preconditionFailure("the value was already taken") }
        return value
    }
}

extension TransferBox where Value: Copyable {
    /// A copy of the value, which must not have been taken yet.
    var copy: Value {
        guard let value else { preconditionFailure("the value was already taken") }
        return value
    }
}
