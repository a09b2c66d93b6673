extension Array {
    /// Removes and returns all elements, and reserves room for as many. Keeping the capacity would
    /// allocate the largest batch ever for each later one.
    @inlinable public mutating func takeAll() -> [Element] {
        let all: [Element] = self
        self = []
        reserveCapacity(all.count)
        return all
    }
}
