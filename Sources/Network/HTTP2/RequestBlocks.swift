/// Encodes request header blocks, and caches the parts that a connection's calls share. It does not
/// use the dynamic table, so equal calls have equal bytes.
package struct RequestBlocks {
    private let authority: String
    private let isSecure: Bool
    private let userAgent: String
    /// The cached blocks without metadata and timeout, by path.
    private var plain: [String: [UInt8]] = [:]
    /// The previous call's metadata, encoded. It is usually one token, the same for every call.
    private var last: (metadata: [(name: String, value: String)], block: [UInt8]) = ([], [])
    private static let maxCachedPaths = 128

    package init(authority: String, isSecure: Bool, userAgent: String) {
        self.authority = authority
        self.isSecure = isSecure
        self.userAgent = userAgent
    }

    /// Returns the header block for a call.
    package mutating func block(
        path: String, metadata: [(name: String, value: String)], timeoutNanoseconds: Int64?
    ) -> [UInt8] {
        let base = plainBlock(path)
        guard !metadata.isEmpty || timeoutNanoseconds != nil else { return base }
        var builder = HeaderBlockBuilder(block: base)
        if let timeoutNanoseconds {
            builder.append("grpc-timeout", GRPCTimeout.format(nanoseconds: timeoutNanoseconds))
        }
        return builder.block + encoded(metadata)
    }

    /// Returns whether the names and values are valid in HTTP/2, which `block` requires.
    func canEncode(_ metadata: [(name: String, value: String)]) -> Bool {
        metadata.elementsEqual(last.metadata, by: ==)
            || metadata.allSatisfy {
                FieldRules.isValid(name: $0.name) && FieldRules.isValid(value: $0.value)
            }
    }

    private mutating func encoded(_ metadata: [(name: String, value: String)]) -> [UInt8] {
        if metadata.elementsEqual(last.metadata, by: ==) { return last.block }
        precondition(canEncode(metadata), "metadata that HTTP/2 cannot carry")
        var builder = HeaderBlockBuilder()
        for field in metadata { builder.append(field.name, field.value) }
        last = (metadata, builder.block)
        return builder.block
    }

    private mutating func plainBlock(_ path: String) -> [UInt8] {
        if let block = plain[path] { return block }
        var builder = HeaderBlockBuilder()
        builder.appendIndexed(StaticTable.methodPOST)
        builder.appendIndexed(isSecure ? StaticTable.schemeHTTPS : StaticTable.schemeHTTP)
        builder.append(nameIndex: StaticTable.path, path.utf8)
        builder.append(nameIndex: StaticTable.authority, authority.utf8)
        builder.append(nameIndex: StaticTable.contentType, "application/grpc".utf8)
        builder.append("te", "trailers")
        builder.append(nameIndex: StaticTable.userAgent, userAgent.utf8)
        if plain.count < Self.maxCachedPaths { plain[path] = builder.block }
        return builder.block
    }
}
