/// Replaces the references in `.env` files that override each other.
///
/// A reference means the value that the program gets: that of the last later file that sets the
/// name, or else of the last earlier line. The process environment of the reader has nothing to do
/// with the documents.
struct DotenvResolver {
    /// An error, and the index of the file that has it.
    struct Failure: Error {
        let file: Int
        let error: DocumentError
    }

    /// The limit on the total size of all substitutions.
    private static let maxSubstitutedBytes: Int = 4 << 20
    /// The limit on a chain of references into later files.
    private static let maxDepth: Int = 50

    private let lines: [(file: Int, assignment: DotenvAssignment)]
    private let allowsUndefined: Bool
    /// For each line, the last earlier line that sets each name that it refers to.
    private var earlier: [[[UInt8]: Int]] = []
    private var last: [[UInt8]: Int] = [:]
    private var values: [Int: [UInt8]] = [:]
    /// The lines that are being resolved. A reference back to one of them means an earlier line.
    private var inProgress: Set<Int> = []
    private var substitutedBytes: Int = 0

    /// Returns the settings of each file, in order.
    ///
    /// - Parameters:
    ///   - files: the files' assignments. A later file overrides an earlier one.
    ///   - allowsUndefined: whether `${NAME}` may be unset, and is then empty.
    static func resolve(_ files: [[DotenvAssignment]], allowsUndefined: Bool) throws(Failure)
        -> [[DocumentNode.Member]]
    {
        var resolver = DotenvResolver(files, allowsUndefined: allowsUndefined)
        var members: [[DocumentNode.Member]] = files.map { _ in [] }
        for (index, (file, assignment)) in resolver.lines.enumerated() {
            members[file].append(
                DocumentNode.Member(
                    name: String(decoding: assignment.name, as: UTF8.self),
                    text: String(decoding: try resolver.value(ofLine: index), as: UTF8.self),
                    line: assignment.line))
        }
        return members
    }

    private init(_ files: [[DotenvAssignment]], allowsUndefined: Bool) {
        lines = files.enumerated().flatMap { file, assignments in assignments.map { (file, $0) } }
        self.allowsUndefined = allowsUndefined
        for (index, (_, assignment)) in lines.enumerated() {
            var sources: [[UInt8]: Int] = [:]
            for case .reference(let reference) in assignment.parts {
                sources[reference.name] = last[reference.name]
            }
            earlier.append(sources)
            last[assignment.name] = index
        }
    }

    private mutating func value(ofLine index: Int) throws(Failure) -> [UInt8] {
        if let known = values[index] { return known }
        guard inProgress.count < Self.maxDepth else {
            throw failure(index, "references are nested too deeply; use fewer")
        }
        inProgress.insert(index)
        defer { inProgress.remove(index) }
        var value: [UInt8] = []
        for part in lines[index].assignment.parts {
            switch part {
            case .text(let text): value += text
            case .reference(let reference):
                let replacement: [UInt8] = try resolve(reference, inLine: index)
                substitutedBytes += replacement.count
                guard substitutedBytes <= Self.maxSubstitutedBytes else {
                    throw failure(
                        index,
                        "references expand to over \(Self.maxSubstitutedBytes) bytes; use fewer")
                }
                value += replacement
            }
        }
        values[index] = value
        return value
    }

    private mutating func resolve(_ reference: DotenvAssignment.Reference, inLine index: Int)
        throws(Failure) -> [UInt8]
    {
        var source: Int? = earlier[index][reference.name]
        // In `PATH=${PATH}:more`, the name means its previous value.
        if reference.name != lines[index].assignment.name, let final = last[reference.name],
            lines[final].file > lines[index].file, !inProgress.contains(final)
        {
            source = final
        }
        if let source {
            guard !inProgress.contains(source) else {
                throw failure(index, "variables of several files refer to each other in a circle")
            }
            let value: [UInt8] = try value(ofLine: source)
            if !(value.isEmpty && reference.replacesEmpty) { return value }
        }
        guard reference.fallback != nil || allowsUndefined else {
            throw failure(
                index,
                "${…} refers to a variable that no earlier line sets; set it, write "
                    + "${NAME:-default}, or put a literal value in single quotes")
        }
        return reference.fallback ?? []
    }

    private func failure(_ index: Int, _ reason: String) -> Failure {
        Failure(
            file: lines[index].file,
            error: DocumentError(line: lines[index].assignment.line, reason))
    }
}
