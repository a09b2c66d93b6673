import MartletServiceProcess

/// A Prometheus metric's name, type and help text.
struct Metric {
    enum Kind: String {
        case counter, gauge, histogram
    }

    let name: String
    let kind: Kind
    let help: String

    init(_ kind: Kind, _ name: String, _ help: String) {
        self.name = name
        self.kind = kind
        self.help = help
    }
}

/// Writes Prometheus's text format 0.0.4: all samples of a metric together, below its help and
/// type.
struct MetricsText {
    static let type = "text/plain; version=0.0.4; charset=utf-8"

    /// A sample's labels, preformatted as they appear between the braces. Request labels are built
    /// once, because otherwise a scrape would take more than twice as long.
    struct Labels: ExpressibleByDictionaryLiteral {
        fileprivate let text: String

        init(dictionaryLiteral labels: (String, String)...) {
            text = labels.map(PrometheusText.label).joined(separator: ",")
        }
    }

    private static let noLabels: Labels = [:]

    private(set) var bytes: [UInt8] = []

    init() { bytes.reserveCapacity(128 << 10) }

    /// Adds a metric with one sample. A nil value omits the metric.
    mutating func add(_ metric: Metric, _ value: UInt64?) {
        if let value { add(metric, [(Self.noLabels, value)]) }
    }

    mutating func add(_ metric: Metric, _ value: Bool) { add(metric, UInt64(value ? 1 : 0)) }

    mutating func add(_ metric: Metric, _ seconds: Double) {
        begin(metric)
        append(metric.name, [:], "\(seconds)")
    }

    mutating func add(_ metric: Metric, _ samples: [(labels: Labels, value: UInt64)]) {
        guard !samples.isEmpty else { return }
        begin(metric)
        for (labels, value) in samples { append(metric.name, labels, "\(value)") }
    }

    mutating func add(_ metric: Metric, seconds samples: [(labels: Labels, value: Double)]) {
        guard !samples.isEmpty else { return }
        begin(metric)
        for (labels, value) in samples { append(metric.name, labels, "\(value)") }
    }

    mutating func add(_ metric: Metric, _ histogram: Histogram) {
        add(metric, [(Self.noLabels, histogram)])
    }

    mutating func add(_ metric: Metric, _ samples: [(labels: Labels, value: Histogram)]) {
        guard !samples.isEmpty else { return }
        begin(metric)
        for (labels, histogram) in samples {
            var count: UInt64 = 0
            for (place, added) in histogram.counts.enumerated() {
                count += added
                let bound = place < histogram.bounds.count ? "\(histogram.bounds[place])" : "+Inf"
                append(metric.name + "_bucket", labels, le: bound, "\(count)")
            }
            append(metric.name + "_sum", labels, "\(histogram.sum)")
            append(metric.name + "_count", labels, "\(count)")
        }
    }

    // MARK: - Lines

    private mutating func begin(_ metric: Metric) {
        append("# HELP \(metric.name) \(PrometheusText.help(metric.help))\n")
        append("# TYPE \(metric.name) \(metric.kind.rawValue)\n")
    }

    private mutating func append(
        _ name: String, _ labels: Labels, le bound: String? = nil, _ value: String
    ) {
        append(name)
        if !labels.text.isEmpty || bound != nil {
            append("{")
            append(labels.text)
            if let bound {
                append(labels.text.isEmpty ? "le=\"" : ",le=\"")
                append(bound)
                append("\"")
            }
            append("}")
        }
        append(" ")
        append(value)
        append("\n")
    }

    private mutating func append(_ text: String) { bytes.append(contentsOf: text.utf8) }
}
