import ArgumentParser
import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletSettings

/// Parses a transaction in etcdctl's format: comparisons, operations on success, and operations on
/// failure. Each section ends with an empty line or the end of the input. The input is used whole or
/// refused, and an error names its line without quoting it, because it may have a password.
///
///     mod("key") > "0"
///
///     put key "new value"
///
///     get key --prefix
struct TxnText {
    enum Part: Int, CaseIterable {
        case compares
        case success
        case failure

        /// etcdctl's prompt for the section.
        var prompt: String {
            switch self {
            case .compares: "compares:"
            case .success: "success requests (get, put, del):"
            case .failure: "failure requests (get, put, del):"
            }
        }
    }

    private var conditions: [KVTransaction.Condition] = []
    private var success: [KeyOperation] = []
    private var failure: [KeyOperation] = []
    private var lineNumber: Int = 0
    /// Nil after the last section.
    private(set) var part: Part? = .compares

    /// Parses the next line, without its line ending.
    ///
    /// - Returns: true if the line ended a section.
    mutating func take(_ line: String) throws(CommandFailure) -> Bool {
        lineNumber += 1
        let words = String(line.drop { $0 == " " || $0 == "\t" })
        guard !words.isEmpty else {
            part = part.flatMap { Part(rawValue: $0.rawValue + 1) }
            return true
        }
        do throws(CommandFailure) {
            guard !line.utf8.contains(0x0d) else {
                throw .usage("it has a carriage return within it; end lines with LF or CRLF")
            }
            switch part {
            case .compares: conditions.append(KVTransaction.Condition(try Self.compare(words)))
            case .success: success.append(try Self.operation(words))
            case .failure where !conditions.isEmpty: failure.append(try Self.operation(words))
            case .failure:
                throw .usage(
                    "it would never run, because it follows the second empty line, and there is no "
                        + "comparison that could fail; remove that empty line")
            case nil: throw .usage("it follows the last section; remove an empty line before it")
            }
        } catch {
            throw .usage("line \(lineNumber): \(error.text)")
        }
        return false
    }

    func plan() throws(CommandFailure) -> ChangePlan {
        guard !conditions.isEmpty || !success.isEmpty else {
            throw .usage(
                "the transaction is empty; check for a failed command or an unset variable")
        }
        var plan = ChangePlan(literal: success)
        plan.conditions = conditions
        plan.alternative = failure
        return plan
    }

    // MARK: Conditions

    static func compare(_ line: String) throws(CommandFailure) -> Etcd.Compare {
        func malformed(_ reason: String) -> CommandFailure {
            .usage("malformed comparison: \(reason), as in mod(\"key\") > \"0\"")
        }
        guard !["put ", "del ", "get "].contains(where: line.hasPrefix) else {
            throw .usage(
                "an operation is among the comparisons; put an empty line before the first operation"
            )
        }
        guard let paren = line.firstIndex(of: "(") else { throw malformed("( is missing") }
        let target = line[..<paren]
        var scanner = WordScanner(String(line[line.index(after: paren)...]))
        guard let key = try scanner.quoted() else { throw malformed("the key needs quotes") }
        guard scanner.skip(")") else { throw malformed(") is missing") }
        let mark = scanner.mark()
        guard let value = try scanner.quoted() else { throw malformed("the value needs quotes") }
        guard scanner.isAtEnd else { throw malformed("unexpected text after the value") }

        var compare = Etcd.Compare()
        compare.key = Data(key)
        switch mark {
        case "=", "==": compare.result = .equal
        case "!=": compare.result = .notEqual
        case ">": compare.result = .greater
        case "<": compare.result = .less
        default: throw malformed("the operator is not one of = != > <")
        }
        func number() throws(CommandFailure) -> Int64 {
            guard let number = Int64(String(decoding: value, as: UTF8.self)) else {
                throw malformed("the value is not an integer")
            }
            return number
        }
        switch target {
        case "ver", "version":
            compare.target = .version
            compare.version = try number()
        case "c", "create":
            compare.target = .create
            compare.createRevision = try number()
        case "m", "mod":
            compare.target = .mod
            compare.modRevision = try number()
        case "val", "value":
            compare.target = .value
            compare.value = Data(value)
        case "lease":
            compare.target = .lease
            guard let lease = LeaseText(argument: String(decoding: value, as: UTF8.self)) else {
                throw malformed("the value is not a lease ID")
            }
            compare.lease = lease.id
        default: throw malformed("the target is not one of ver, create, mod, val, lease")
        }
        return compare
    }

    // MARK: Operations

    static func operation(_ line: String) throws(CommandFailure) -> KeyOperation {
        var scanner = WordScanner(line)
        var words: [String] = []
        while let word = try scanner.word() { words.append(String(rawBytes: word)) }
        let arguments: [String] = Array(words.dropFirst())
        do {
            switch words.first {
            case "put":
                let put = try PutArguments.parse(arguments)
                guard (put.value == nil) == put.ignoreValue else {
                    throw ValidationError("a put needs either a value or --ignore-value")
                }
                return put.operation(put.value?.rawBytes)
            case "get":
                let read = try ReadArguments.parse(arguments)
                try read.range.checkIsRangeMeant()
                return .read(read.range.range, read.request)
            case "del": return try DeleteArguments.parse(arguments).operation()
            default: throw ValidationError("unknown operation; use get, put or del")
            }
        } catch {
            let flags: [String] = arguments.prefix { $0 != "--" }.map {
                String($0.prefix { $0 != "=" })
            }
            if let remedy = flags.lazy.compactMap(remedy(for:)).first { throw .usage(remedy) }
            let isHelp: Bool = KVCtl.exitCode(for: error) == .success
            throw .usage(
                isHelp
                    ? "unknown option; if a key or a value begins with -, write -- before it"
                    : KVCtl.causeWithoutValues(of: error, arguments) ?? KVCtl.message(for: error))
        }
    }

    /// For a flag of `kvctl put`, `get` or `del` that would have no effect within a transaction.
    private static func remedy(for flag: String) -> String? {
        if flag == "--ttl" {
            return
                "a transaction cannot grant a lease; use --lease with the ID from kvctl lease grant"
        }
        if ["--print-value-only", "--raw", "--as", "--file", "--from-rev"].contains(flag) {
            return "\(flag) has no effect within a transaction; remove it"
        }
        let whole: Set<String> = ArgumentRewriting.globalsWithValue.union([
            "-m", "--reason", "--dry-run", "--confirm-within", "--wait", "--yes", "--hex",
        ])
        return whole.contains(flag)
            ? "\(flag) applies to the whole transaction; pass it to kvctl txn" : nil
    }
}
