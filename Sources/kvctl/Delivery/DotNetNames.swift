import MartletConfigDocuments
import MartletSettings

/// The variables from which .NET reads the nested settings of `appsettings` files.
///
/// The settings are merged under their usual variables, so that a plain key overrides them as it does
/// any other, and get these names last. The names keep their spelling, because they may be the keys
/// of a dictionary.
struct DotNetNames {
    /// By the usual variable.
    private var names: [[UInt8]: [UInt8]] = [:]

    mutating func add(_ document: DocumentNode, directory: [UInt8]) {
        let start: [UInt8] = directory.isEmpty ? [] : EnvironmentFile.variable(directory)
        func visit(_ node: DocumentNode, _ path: [String]) {
            switch node.content {
            case .list(let elements):
                for (index, element) in elements.enumerated() {
                    visit(element, path + ["\(index)"])
                }
            case .map(let members):
                for member in members {
                    visit(member.value, path + member.name.split(separator: ":").map(String.init))
                }
            case .null, .text:
                guard path.count > 1 else { return }
                let usual: [UInt8] = EnvironmentFile.variable(
                    directory + path.joined(separator: "_").utf8)
                names[usual] = start + path.joined(separator: "__").utf8
            }
        }
        visit(document, [])
    }

    /// .NET ignores case, so of two settings with one name, only the later may stay.
    func rename(in list: inout SettingList) {
        guard !names.isEmpty else { return }
        func folded(_ name: [UInt8]) -> String { String(rawBytes: name).uppercased() }
        let spellings: [String: [UInt8]] = Dictionary(names.values.map { (folded($0), $0) }) {
            $0.lexicographicallyPrecedes($1) ? $0 : $1
        }
        var seen: Set<[UInt8]> = []
        list.settings = list.settings.reversed().compactMap { setting in
            var renamed: SettingList.Setting = setting
            renamed.name = names[setting.name] ?? spellings[folded(setting.name)] ?? setting.name
            return seen.insert(renamed.name).inserted ? renamed : nil
        }.reversed()
    }
}
