// TemplateFunctions: the functions of consul-template and confd, over data that the caller
// supplies.
//
// Guarantees:
// - A template for either tool renders to the same bytes as in that tool. The tests compare with
//   recorded output of both.
// - Nothing is rendered from incomplete data: the template waits, and reports what is missing.
// - It performs no I/O. Keys, services, files and the clock are read through `TemplateData`, and
//   files that a template writes are returned to the caller.
// - Regular expressions match in time linear in the sizes of the input and the pattern.
//
// Differences:
// - Functions for other products (Vault, Nomad, Consul's service mesh) and those that run programs
//   are rejected by name when a template is parsed.
// - Error messages of functions are Martlet's own. Those of the template language are Go's.

import MartletGoTemplate

/// A template in the dialect of consul-template or confd. The caller must choose the dialect,
/// because many function names have a different meaning in each.
public struct ConfigurationTemplate: Sendable {
    /// The tool that the template was written for.
    public enum Dialect: String, Sendable, CaseIterable {
        case consulTemplate = "consul-template"
        case confd
    }

    private let template: Template
    /// The dialect that it was parsed in.
    public let dialect: Dialect

    /// Parses a template.
    ///
    /// - Parameters:
    ///   - name: the template's name in error messages, such as its path.
    ///   - failsOnMissingKey: whether looking up a missing map key is an error.
    public init(
        _ text: [UInt8], name: String, dialect: Dialect, delimiters: Delimiters = Delimiters(),
        failsOnMissingKey: Bool = false
    ) throws(TemplateError) {
        self.dialect = dialect
        let missingKey: Template.MissingKey =
            switch dialect {
            case .consulTemplate: .zero
            case .confd: .noValue
            }
        template = try Template(
            text, name: name, delimiters: delimiters,
            missingKey: failsOnMissingKey ? .failure : missingKey,
            functions: dialect.vocabulary.names,
            refusals: dialect.vocabulary.refusals)
    }

    /// All function calls in the template, whether or not they would be executed. Those with
    /// constant arguments show what data it reads.
    public var calls: [FunctionCall] { template.calls }

    /// The result of rendering.
    public enum Rendering: Sendable, Equatable {
        /// The file's contents, and other files that the template writes.
        case complete([UInt8], files: [WrittenFile])
        /// No output, because these calls are waiting for data. More calls may wait once these have
        /// their results.
        case waiting([WaitingCall])
    }

    /// Renders the template from the current data.
    public func render(
        with data: any TemplateData, limits: RenderLimits = RenderLimits()
    ) throws(TemplateError) -> Rendering {
        let session = Session(data)
        switch try template.render(functions: dialect.functions(session), meter: Meter(limits)) {
        case .complete(let text): return .complete(text, files: session.files)
        case .waiting(let calls): return .waiting(calls)
        }
    }
}
