import Support

/// The Prometheus text format, version 0.0.4.
package enum Exposition {
    package static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    static func text(_ families: [String: MetricsRegistry.Family]) -> String {
        var out = ""
        for (name, family) in families.sorted(by: { $0.key < $1.key }) where !family.series.isEmpty {
            if !family.help.isEmpty { out += "# HELP \(name) \(help(family.help))\n" }
            out += "# TYPE \(name) \(family.kind.rawValue)\n"
            for (labels, cell) in family.series.sorted(by: { $0.key < $1.key }) {
                append(cell, name: name, labels: labels, to: &out)
            }
        }
        return out
    }

    private static func append(_ cell: MetricsRegistry.Cell, name: String, labels: String, to out: inout String) {
        switch cell {
        case .counter(let counter):
            out += "\(name)\(braced(labels)) \(counter.value)\n"
        case .gauge(let gauge):
            out += "\(name)\(braced(labels)) \(number(gauge.value))\n"
        case .reading(let value):
            out += "\(name)\(braced(labels)) \(number(value))\n"
        case .histogram(let histogram):
            let (counts, sum) = histogram.snapshot
            var running: UInt64 = 0
            for (bound, count) in zip(histogram.bounds + [.infinity], counts) {
                running += count
                let bucket = (labels.isEmpty ? "" : labels + ",") + "le=\"\(number(bound))\""
                out += "\(name)_bucket\(braced(bucket)) \(running)\n"
            }
            out += "\(name)_sum\(braced(labels)) \(number(sum))\n"
            out += "\(name)_count\(braced(labels)) \(running)\n"
        }
    }

    private static func braced(_ labels: String) -> String { labels.isEmpty ? "" : "{\(labels)}" }

    private static func help(_ text: String) -> String {
        PrintableText.clean(text, limit: 400).replacing("\\", with: "\\\\")
    }

    /// Integers without a fraction, as people expect a count; otherwise the shortest text that reads back as the same number.
    static func number(_ value: Double) -> String {
        if value.isNaN { return "NaN" }
        if value.isInfinite { return value < 0 ? "-Inf" : "+Inf" }
        if value == value.rounded(), abs(value) < 1e15 { return String(Int64(value)) }
        return value.description
    }
}

extension MetricsRegistry {
    /// The Prometheus text exposition, format 0.0.4, metrics and series in alphabetical order.
    package func exposition() -> String { Exposition.text(self.collect()) }
}
