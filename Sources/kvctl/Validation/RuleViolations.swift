import EtcdWire
import FoundationEssentials
import KVClient
import MartletJSONCoding
import MartletSettings
import MartletValidation

extension Disclosure {
    func text(of fault: InvalidValueError, for key: Data) -> String {
        "\(treatment(key) == .shown ? fault : fault.concealed)"
    }
}

/// Finds stored values that violate their validation rule.
enum RuleViolations {
    private static let pageKeys: Int64 = 1_000

    /// Prints the violations and returns their number. JSON output is one object, which starts with
    /// `members`.
    static func list(
        in range: KeyRange, _ rules: RuleSet, _ store: any KeyStore, _ printer: Printer,
        after members: [(String, JSON)] = [], visit: (_ key: Data) -> Void = { _ in }
    ) async throws -> Int {
        var request: Etcd.RangeRequest? = .keys(range)
        request?.limit = pageKeys
        var output = BufferedOutput()
        var count = 0
        var violations: [JSON] = []
        while var next = request {
            let page: Etcd.RangeResponse = try await store.range(next)
            next.key = (page.kvs.last?.key ?? Data()) + [0]
            request = page.more ? next : nil
            for pair in page.kvs where !pair.key.starts(with: ReservedKeys.start) {
                visit(pair.key)
                guard let error = rules.check([UInt8](pair.value), for: pair.key) else { continue }
                let fault: String = printer.disclosure.text(of: error, for: pair.key)
                if printer.format == .json {
                    violations.append(
                        .object([("key", .base64(pair.key)), ("reason", .string(fault))]))
                } else {
                    output.line("\(printer.cell(pair.key)): \(fault)")
                }
                count += 1
            }
        }
        if printer.format == .json {
            output.raw(printer.jsonLine(.object(members + [("violations", .array(violations))])))
        }
        output.flush()
        return count
    }
}
