import MartletClientCommand
import MartletJSONCoding
import MartletSettings

extension RunCommand {
    /// `--explain`: prints how the values are resolved, and writes no file or key.
    func printExplanation(_ source: ConfigurationSource) async throws {
        let state: ConfigurationState = try await source.read()
        await source.noteEmptyPrefixes(of: state)
        var files = Delivery(self)
        let variables: [String: String] = try files.render(state.prefixes).variables
        let reader = try SettingsReader(
            files.selection.apply(to: state.prefixes),
            as: setsVariables || delivery.env != nil ? .variables : .json,
            expansion: delivery.expansion)
        let settings: [[String]] = (setsVariables ? reader.environment : reader.list).settings
            .compactMap {
                let name = String(rawBytes: $0.name)
                guard let value = setsVariables ? variables[name] : String(rawBytes: $0.value)
                else {
                    return nil
                }
                return [name, $0.origin] + (showValues ? [value] : [])
            }
        let tables: [(header: [String], rows: [[String]])] = [
            (
                ["file", "state", "reason"],
                reader.files.map { [$0.key, $0.isApplied ? "applied" : "skipped", $0.reason] }
            ),
            (
                ["variable", "source"] + (showValues ? ["value"] : []),
                settings.sorted { $0[0] < $1[0] }
            ),
        ]
        guard globals.writeOut != .json else {
            let lists: [(String, JSON)] = tables.map { header, rows in
                (
                    header[0] + "s",
                    .array(rows.map { .object(Array(zip(header, $0.map(JSON.string)))) })
                )
            }
            return globals.writeIfJSON(
                [("profiles", .array(reader.activeProfiles.map(JSON.string)))] + lists)
        }
        var text = TextBuilder()
        text.line(
            "active profiles: "
                + (delivery.expand
                    ? reader.activeProfiles.joined(separator: ", ") : "none without --expand"))
        for (header, rows) in tables where !rows.isEmpty {
            text.line("")
            text.raw(globals.printer.columns(header.map { $0.uppercased() }, rows))
        }
        Output.write(text.bytes)
    }
}
