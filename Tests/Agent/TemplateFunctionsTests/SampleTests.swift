import Foundation
import MartletGoTemplate
import Testing

@testable import MartletTemplateFunctions

/// Compares with the recorded output of consul-template and confd; see `Samples/README.md`.
@Suite("Templates compared with consul-template and confd")
struct SampleTests {
    struct Sample: Decodable {
        struct Settings: Decodable {
            var errorOnMissingKey: Bool?
            var leftDelimiter: String?
            var rightDelimiter: String?
        }
        var name: String
        var template: String
        var settings: Settings?
        var output: String?
        var error: String?
    }

    /// A sample's output, or its error in the original tool's format.
    private func result(
        _ sample: Sample, _ dialect: ConfigurationTemplate.Dialect, _ data: any TemplateData
    ) -> String {
        var step = "parse"
        do throws(TemplateError) {
            let template = try ConfigurationTemplate(
                Array(sample.template.utf8), name: dialect == .confd ? "FILE" : "",
                dialect: dialect,
                delimiters: Delimiters(
                    left: sample.settings?.leftDelimiter ?? "",
                    right: sample.settings?.rightDelimiter ?? ""),
                failsOnMissingKey: sample.settings?.errorOnMissingKey ?? false)
            step = "execute"
            switch try template.render(with: data) {
            case .complete(let text, _): return String(decoding: text, as: UTF8.self)
            case .waiting(let calls): return "WAITING \(calls.map(\.call.description))"
            }
        } catch {
            switch dialect {
            case .consulTemplate: return "FILE: \(step): \(error.message)"
            case .confd:
                // confd logs the message as a format string.
                var formatter = Formatter(maxBytes: 10_000)
                formatter.format(Array(error.message.utf8), [])
                let message = String(decoding: formatter.bytes, as: UTF8.self)
                return step == "parse" ? "Unable to process template FILE, \(message)" : message
            }
        }
    }

    /// Removes the reason of a failed call, which Martlet words itself except for Go's built-in
    /// functions.
    private func withoutReason(_ error: String) -> String {
        let start = "error calling "
        guard let call = error.range(of: start),
            let colon = error[call.upperBound...].firstIndex(of: ":"),
            !["index", "len", "eq", "lt", "call"].contains(error[call.upperBound..<colon])
        else { return error }
        return String(error[...colon])
    }

    /// The samples for which the original tools fail, and Martlet waits instead.
    private static let waitsInstead: Set<String> = [
        "file-missing", "get-missing", "getv-missing", "safe-ls-none-waits",
    ]

    @Test(
        "every sample renders as in the original tool",
        arguments: ConfigurationTemplate.Dialect.allCases)
    func samples(dialect: ConfigurationTemplate.Dialect) throws {
        let data = try SampleFiles.data(dialect)
        let samples: [Sample] = try SampleFiles.read("\(dialect.rawValue).cases.json")
        #expect(samples.count > 100)
        for sample in samples {
            let result = result(sample, dialect, data)
            if Self.waitsInstead.contains(sample.name) {
                #expect(result.hasPrefix("WAITING"), "\(sample.name): \(result)")
            } else if sample.name.hasSuffix("-first-pass") {
                // consul-template renders before it has any data.
                #expect(result == "deep\n")
                #expect(self.result(sample, dialect, UnknownData()).hasPrefix("WAITING"))
            } else if sample.name == "plugin-fails" {
                #expect(result.contains("function \"plugin\" not defined: templates cannot run"))
            } else if let output = sample.output {
                #expect(
                    Array(result.utf8) == Array(output.utf8),
                    "\(sample.name): \(sample.template)\n\(result)\n\(output)")
            } else {
                #expect(
                    withoutReason(result) == withoutReason(sample.error ?? ""),
                    "\(sample.name): \(sample.template)\n\(result)\n\(sample.error ?? "")")
            }
        }
    }
}
