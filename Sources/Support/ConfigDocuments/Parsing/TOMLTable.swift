/// A TOML table under construction. Later lines of the file can add to it.
final class TOMLTable {
    private enum Element {
        case value(DocumentNode)
        case table(TOMLTable)
        /// An array of tables: `[[name]]`.
        case tables([TOMLTable])
    }

    private let line: Int
    private var names: [String] = []
    private var elements: [String: Element] = [:]
    /// Whether a `[name]` line has defined it, which may happen only once.
    private var hasHeader: Bool = false

    init(line: Int) { self.line = line }

    var node: DocumentNode {
        let members: [DocumentNode.Member] = names.compactMap { name in
            elements[name].map { DocumentNode.Member(name: name, value: Self.node($0)) }
        }
        return DocumentNode(content: .map(members), line: line)
    }

    /// Adds `a.b = value`.
    func set(_ path: [String], to value: DocumentNode) throws(DocumentError) {
        let (parent, name) = try parent(of: path, line: value.line)
        guard parent.elements[name] == nil else { throw Self.duplicate(line: value.line) }
        parent.add(name, .value(value))
    }

    /// Returns the table that `[a.b]` begins.
    func beginTable(_ path: [String], line: Int) throws(DocumentError) -> TOMLTable {
        let (parent, name) = try parent(of: path, line: line)
        if parent.elements[name] == nil { parent.add(name, .table(TOMLTable(line: line))) }
        guard case .table(let table)? = parent.elements[name], !table.hasHeader else {
            throw Self.duplicate(line: line)
        }
        table.hasHeader = true
        return table
    }

    /// Returns the table that `[[a.b]]` appends to its array.
    func appendTable(_ path: [String], line: Int) throws(DocumentError) -> TOMLTable {
        let (parent, name) = try parent(of: path, line: line)
        if parent.elements[name] == nil { parent.add(name, .tables([])) }
        guard case .tables(var tables)? = parent.elements.removeValue(forKey: name) else {
            throw Self.duplicate(line: line)
        }
        let table = TOMLTable(line: line)
        tables.append(table)
        parent.elements[name] = .tables(tables)
        return table
    }

    private func parent(of path: [String], line: Int) throws(DocumentError) -> (TOMLTable, String) {
        var table: TOMLTable = self
        for name in path.dropLast() {
            switch table.elements[name] {
            case .value: throw Self.duplicate(line: line)
            case .table(let child): table = child
            case .tables(let children): table = children[children.count - 1]
            case nil:
                let child = TOMLTable(line: line)
                table.add(name, .table(child))
                table = child
            }
        }
        return (table, path[path.count - 1])
    }

    private func add(_ name: String, _ element: Element) {
        names.append(name)
        elements[name] = element
    }

    private static func node(_ element: Element) -> DocumentNode {
        switch element {
        case .value(let node): node
        case .table(let table): table.node
        case .tables(let tables):
            DocumentNode(content: .list(tables.map(\.node)), line: tables[0].line)
        }
    }

    private static func duplicate(line: Int) -> DocumentError {
        DocumentError(line: line, "this name is already defined; remove one of them")
    }
}
