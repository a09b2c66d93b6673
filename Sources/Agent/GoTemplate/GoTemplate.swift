// GoTemplate: an implementation of Go's template language (text/template).
//
// Guarantees:
// - Output and error messages are byte for byte those of Go. The tests compare both with results
//   recorded from Go.
// - No template can hang the caller or exhaust its memory: depth, steps, string sizes and output
//   are bounded (`Parser.maxDepth`, `RenderLimits`, `Meter.maxValueDepth`).
// - It performs no I/O. A template sees only its data and its functions.
// - A template is parsed once, and can be rendered any number of times on any thread.
//
// Differences from Go:
// - Complex numbers are rejected as invalid numbers.
// - A pointer prints as the value that it points to (`{…}`), not as an address.
// - The result of `slice` does not share its elements with the original list.

/// A parsed template.
public struct Template: Sendable {
    /// The result of looking up a missing map key, as in Go's `missingkey` option.
    public enum MissingKey: Sendable {
        /// `<no value>`, also for any field of the result.
        case noValue
        /// The zero value of the map's value type, such as the empty string.
        case zero
        /// Rendering fails.
        case failure
    }

    let source: SourceText
    let definitions: [[UInt8]: [Statement]]
    let missingKey: MissingKey

    /// Parses a template.
    ///
    /// - Parameters:
    ///   - name: the template's name in error messages.
    ///   - functions: the names of the functions that will be available, besides the built-in ones.
    ///   - refusals: explanations for unsupported functions, by name, which are added to the error.
    public init(
        _ text: [UInt8], name: String, delimiters: Delimiters = Delimiters(),
        missingKey: MissingKey = .noValue, functions: Set<String> = [],
        refusals: [String: String] = [:]
    ) throws(TemplateError) {
        source = SourceText(name: name, bytes: text, delimiters: delimiters)
        self.missingKey = missingKey
        definitions = try Parser.definitions(
            of: source, functions: functions, refusals: refusals)
    }

    /// The result of rendering.
    public enum Rendering: Sendable, Equatable {
        /// The full output.
        case complete([UInt8])
        /// No output, because these calls are waiting for data. More calls may wait once these have
        /// their results.
        case waiting([WaitingCall])
    }

    /// Renders the template. If it fails or waits, no partial output is returned.
    public func render(
        _ data: Value = .null, functions: [String: Function] = [:], meter: Meter = Meter()
    ) throws(TemplateError) -> Rendering {
        let evaluation = Evaluation(self, functions: functions, meter: meter)
        do throws(TemplateError) {
            try evaluation.render(with: data)
        } catch {
            // An error after a waiting call may be caused by the missing data, so it is ignored.
            if evaluation.waitingCalls.isEmpty || error.kind == .limit { throw error }
        }
        return evaluation.waitingCalls.isEmpty
            ? .complete(evaluation.output) : .waiting(evaluation.waitingCalls)
    }
}
