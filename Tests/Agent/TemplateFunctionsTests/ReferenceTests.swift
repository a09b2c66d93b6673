import Foundation
import MartletGoTemplate
import Testing

@testable import MartletTemplateFunctions

/// Compares with the recorded results of Go's packages for the same calls
/// (`Tests/Agent/GoTemplateTests/Reference`).
@Suite("Functions compared with Go's packages")
struct ReferenceTests {
    struct Case: Decodable {
        var template: String
        var output: String?
        var error: String?
    }

    private static let directory = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .appending(path: "Cases")
    static let files = (try? FileManager.default.contentsOfDirectory(atPath: directory.path)) ?? []

    private func rendered(_ text: String) throws(TemplateError) -> String {
        let template = try ConfigurationTemplate(
            Array(text.utf8), name: "", dialect: .consulTemplate)
        switch try template.render(with: SampleData()) {
        case .complete(let text, _): return String(decoding: text, as: UTF8.self)
        case .waiting(let calls): return "WAITING \(calls)"
        }
    }

    @Test(
        "each call returns the same bytes as in Go, or fails as it does", arguments: files.sorted())
    func reference(file: String) throws {
        let data = try Data(contentsOf: Self.directory.appending(path: file))
        let cases = try JSONDecoder().decode([Case].self, from: data)
        #expect(cases.count > 10)
        for one in cases {
            let result = Result { () throws(TemplateError) in try rendered(one.template) }
            switch (result, one.output) {
            case (.success(let text), let output?):
                #expect(
                    Array(text.utf8) == Array(output.utf8), "\(one.template)\n\(text)\n\(output)")
            case (.failure(let error), nil): #expect(!error.message.isEmpty)
            case (.success(let text), nil):
                Issue.record("\(one.template)\n\(text)\nERROR \(one.error ?? "")")
            case (.failure(let error), let output?):
                Issue.record("\(one.template)\nERROR \(error)\n\(output)")
            }
        }
    }
}
