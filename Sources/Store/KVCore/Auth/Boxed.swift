/// An immutable value behind one reference. It makes a large, rarely changed value cheap to copy
/// along with frequently changed state.
final class Boxed<Value: Sendable>: Sendable {
    let value: Value

    init(_ value: Value) { self.value = value }
}
