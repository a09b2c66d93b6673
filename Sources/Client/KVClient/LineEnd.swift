extension ArraySlice<UInt8> {
    /// A stored value without the final LF or CRLF that an editor has added.
    package var withoutLineEnd: ArraySlice<UInt8> {
        guard last == UInt8(ascii: "\n") else { return self }
        return dropLast(dropLast().last == UInt8(ascii: "\r") ? 2 : 1)
    }
}
