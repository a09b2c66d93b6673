import Foundation
import Testing

@testable import MartletGoTemplate

/// Compares with the recorded output of Go's text/template for the same templates (`Reference`).
@Suite("Templates render as Go renders them")
struct ReferenceTests {
    struct Case: Decodable {
        var template: String
        var delimiters: [String]?
        var missingkey: String?
        var output: String?
        var error: String?

        func rendered() -> String {
            let missingKey: Template.MissingKey =
                switch missingkey {
                case "zero": .zero
                case "error": .failure
                default: .noValue
                }
            do throws(TemplateError) {
                let template = try Template(
                    Array(template.utf8), name: "t",
                    delimiters: Delimiters(
                        left: delimiters?.first ?? "", right: delimiters?.last ?? ""),
                    missingKey: missingKey, functions: Set(SampleData.functions.keys))
                return try template.render(SampleData.data, functions: SampleData.functions).text
            } catch {
                return "ERROR \(error.message)"
            }
        }
    }

    static let directory = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .appending(path: "Cases")
    static let files = (try? FileManager.default.contentsOfDirectory(atPath: directory.path)) ?? []

    static func cases(of file: String) throws -> [Case] {
        let data = try Data(contentsOf: directory.appending(path: file))
        return try JSONDecoder().decode([Case].self, from: data)
    }

    @Test("output and error messages match Go's byte for byte", arguments: files.sorted())
    func reference(file: String) throws {
        let cases = try Self.cases(of: file)
        #expect(cases.count > 10)
        for one in cases {
            let expected = one.output ?? "ERROR \(one.error ?? "")"
            let rendered = one.rendered()
            #expect(
                Array(rendered.utf8) == Array(expected.utf8),
                "\(one.template)\n\(rendered)\n\(expected)")
        }
    }
}
