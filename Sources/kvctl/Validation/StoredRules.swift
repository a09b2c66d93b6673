import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletJSONCoding
import MartletValidation

/// The cluster's validation rules.
enum StoredRules {
    /// Validates values before anything is written. Prints each failure and then throws.
    ///
    /// A dry run checks what the caller's permissions allow, and says what it has left out.
    static func check(
        _ values: some Sequence<(key: [UInt8], value: [UInt8])>, _ client: KVClient,
        isDryRun: Bool = false
    ) async throws {
        let rules: RuleSet
        do {
            rules = try await read(client)
        } catch let error as KVClientError where error.kind == .refused(.permissionDenied) {
            do {
                return try await checkByServer(values, client)
            } catch let error as KVClientError
                where isDryRun && error.kind == .refused(.permissionDenied)
            {
                rules = try parse(
                    (try? await client.readableState(under: ReservedKeys.rules).pairs) ?? [])
                Output.note(
                    "kvctl: could not check the validation rules that you may not read; that needs "
                        + "read permission for the prefix martlet/rules/")
            }
        }
        guard !rules.isEmpty else { return }
        let faults: [(key: [UInt8], fault: InvalidValueError)] = values.compactMap { key, value in
            rules.check(value, for: key).map { (key, $0) }
        }
        guard !faults.isEmpty else { return }
        let disclosure: Disclosure = try await Disclosure.ofUnmarkedKeys(client)
        for (key, fault) in faults {
            Output.printError(
                "\(String(rawBytes: key)): \(disclosure.text(of: fault, for: Data(key)))")
        }
        throw failure(faults.count)
    }

    /// Validates on the server, for a client that may write the values but not read the rules.
    private static func checkByServer(
        _ values: some Sequence<(key: [UInt8], value: [UInt8])>, _ client: KVClient
    ) async throws {
        let faults: [Etcd.ValidationFailure]
        do throws(KVClientError) {
            faults = try await client.validate(Array(values))
        } catch {
            // etcd has no validation rules, and an older Martlet validates only on write.
            guard error.kind == .refused(.unimplemented) else { throw error }
            return
        }
        for fault in faults {
            Output.printError("\(String(rawBytes: [UInt8](fault.key))): \(fault.reason)")
        }
        if !faults.isEmpty { throw failure(faults.count) }
    }

    private static func failure(_ count: Int) -> CommandFailure {
        CommandFailure(
            "\(Words.count(count, "value")) failed validation, so nothing was written; kvctl rules list "
                + "shows the rules")
    }

    /// The rules whose names begin with `prefix`.
    static func read(_ client: KVClient, under prefix: [UInt8] = []) async throws -> RuleSet {
        try parse(await client.range(.keys(.prefix(ReservedKeys.rules + prefix))).kvs)
    }

    private static func parse(_ pairs: [Etcd.KeyValue]) throws -> RuleSet {
        RuleSet(
            try pairs.map { pair in
                let prefix = [UInt8](pair.key.dropFirst(ReservedKeys.rules.count))
                do throws(InvalidRuleError) {
                    return (prefix, try ValidationRule([UInt8](pair.value)))
                } catch {
                    throw CommandFailure(
                        "the rule for \(String(decoding: prefix, as: UTF8.self)) is invalid: \(error)"
                    )
                }
            })
    }
}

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
        in range: KeyRange, _ rules: RuleSet, _ client: KVClient, _ printer: Printer,
        after members: [(String, JSON)] = [], visit: (_ key: Data) -> Void = { _ in }
    ) async throws -> Int {
        var request = Etcd.RangeRequest.keys(range)
        request.limit = pageKeys
        var scan = RangeScan(client, request)
        var output = BufferedOutput()
        var count = 0
        var violations: [JSON] = []
        while let page = try await scan.next() {
            for pair in page where !pair.key.starts(with: ReservedKeys.start) {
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
