import EtcdWire
import KVCore
import NIOCore
import Replica
import ValueRules

/// Knows the rules for values, and checks what clients write. Belongs to the event loop; large values are
/// checked on a thread of its own.
///
/// `@unchecked Sendable`: the replica calls it on the loop alone.
final class ValueDesk: @unchecked Sendable {
    /// Requests of more bytes are checked aside: a pattern may take a fifth of a microsecond for each byte.
    static let promptBytes = 100 << 10
    /// What one question about many values takes of the thread.
    private static let checkTime = TimeAmount.milliseconds(100)
    /// Prefixes that may have a rule: all of them are read again when one changes.
    fileprivate static let maximumRules = 1_000

    /// Requests that wait for the thread may have so many bytes together.
    private static let waitingBytesLimit = 64 << 20

    private let loop: any EventLoop
    @exclusivity(unchecked) private var waitingBytes = 0
    @exclusivity(unchecked) private var checker = ValueChecker()
    /// The stored rules by their text. Compiling a large schema again would stall the loop.
    private var compiled: [[UInt8]: ValueRule] = [:]
    private lazy var thread = WorkThread<Void>(niceness: Node.bulkNiceness, makeState: {})

    init(loop: any EventLoop) { self.loop = loop }

    /// Whether there is anything to check.
    var hasRules: Bool { !checker.rules.isEmpty }

    /// The checks that a replica makes by itself.
    var checks: ValueChecks {
        ValueChecks(
            fault: { [unowned self] in checker.fault(of: $0, under: $1) },
            revision: { [unowned self] in checker.revision },
            isExtendedRule: { (try? ValueRule(Array($0)))?.isExtended == true })
    }

    /// Takes over the rules as they are stored; returns what is wrong with those that can't be read.
    func take(_ stored: StoredRules) -> [String] {
        var faults: [String] = []
        var rules: [(prefix: [UInt8], value: ValueRule)] = []
        let known = compiled
        compiled = [:]
        for (prefix, text) in stored.rules {
            let key = String(decoding: ReservedKeys.rules + prefix, as: UTF8.self)
            do throws(RuleFault) {
                let rule = if let rule = known[text] { rule } else { try ValueRule(text) }
                compiled[text] = rule
                // Older members cannot read it, and all members must reach the same verdict.
                guard stored.allowsExtendedRules || !rule.isExtended else {
                    faults.append("\(key): it needs cluster version 6")
                    continue
                }
                rules.append((prefix, rule))
            } catch {
                faults.append("\(key): \(error)")
            }
        }
        checker = ValueChecker(rules: RuleSet(rules), revision: stored.revision)
        return faults
    }

    /// Checks a request while the loop goes on.
    func check(
        _ request: ClientRequest, _ take: @escaping (Result<ClientRequest, RequestFailure>) -> Void
    ) {
        submit(request.body.count, { $0.checked(request) }, take)
    }

    /// Finds the values that would be refused, and answers with as many as a short time allows.
    func check(
        _ values: ValueCheckRequest, header: [UInt8],
        _ take: @escaping (Result<[UInt8], RequestFailure>) -> Void
    ) {
        let byteCount = values.pairs.reduce(0) { $0 + $1.key.count + $1.value.count }
        let answer = { @Sendable (checker: ValueChecker) -> Result<[UInt8], RequestFailure> in
            let end = NIODeadline.now() + Self.checkTime
            var response = ValueCheckResponse(header: header)
            for pair in values.pairs {
                response.add(
                    pair, refusedBecause: checker.reason(against: pair.value, under: pair.key))
                // Large values that somebody writes wait for this thread.
                if NIODeadline.now() > end { break }
            }
            return .success(response.encode())
        }
        submit(byteCount, answer, take)
    }

    /// Has the thread do something with the rules as they are, unless too much waits for it.
    private func submit<Value: Sendable>(
        _ byteCount: Int,
        _ work: @escaping @Sendable (ValueChecker) -> Result<Value, RequestFailure>,
        _ take: @escaping (Result<Value, RequestFailure>) -> Void
    ) {
        let finish = NIOLoopBound(take, eventLoop: loop)
        guard waitingBytes <= Self.waitingBytesLimit else {
            let failure = RequestFailure(
                .tooManyRequests, detail: "too many values wait to be checked; try again later")
            return loop.execute { finish.value(.failure(failure)) }
        }
        waitingBytes += byteCount
        thread.submit { [unowned self, checker] _ in
            let result = work(checker)
            loop.execute {
                self.waitingBytes -= byteCount
                finish.value(result)
            }
        }
    }
}

extension ValueCheckRequest {
    init(_ message: [UInt8]) throws(EtcdError) {
        do throws(WireError) {
            try self.init(decoding: message[...])
        } catch {
            throw .malformed(error)
        }
    }

    /// A transaction that writes them.
    var puts: TxnRequest {
        var puts = TxnRequest()
        puts.success = pairs.map { pair in
            var put = PutRequest()
            (put.key, put.value) = (pair.key, pair.value)
            return .put(put)
        }
        return puts
    }
}

/// The rules at one moment.
private struct ValueChecker: Sendable {
    var rules = RuleSet()
    /// When one of them changed last.
    var revision: Int64 = 0

    func fault(of value: ArraySlice<UInt8>, under key: ArraySlice<UInt8>) -> EtcdError? {
        reason(against: value, under: key).map {
            EtcdError(
                code: .invalidArgument,
                message: "martlet: \(String(decoding: key, as: UTF8.self)): \($0)")
        }
    }

    /// Why a value may not be written under a key; nil if it may.
    func reason(against value: ArraySlice<UInt8>, under key: ArraySlice<UInt8>) -> String? {
        // Whatever rules say, they can be changed.
        if key.isReservedKey, !key.starts(with: ReservedKeys.newValues) {
            return reservedReason(against: value, under: key)
        }
        // New values of a rollout are to become those of the keys behind.
        let key = key.isReservedKey ? key.dropFirst(ReservedKeys.newValues.count) : key
        guard let entry = rules.rule(for: key), let fault = entry.value.check(Array(value)) else {
            return nil
        }
        return "\(fault) (the rule for \(Self.text(entry.prefix[...])))"
    }

    private func reservedReason(
        against value: ArraySlice<UInt8>, under key: ArraySlice<UInt8>
    ) -> String? {
        if key.starts(with: ReservedKeys.rules) {
            let prefix = key.dropFirst(ReservedKeys.rules.count)
            guard
                rules.entries.count < ValueDesk.maximumRules
                    || rules.entry(for: prefix)?.prefix.elementsEqual(prefix) == true
            else {
                return """
                    there are \(ValueDesk.maximumRules) rules already; one for a shorter prefix may stand for many
                    """
            }
            guard !prefix.isReservedKey else {
                return "what the cluster goes by has rules of its own; make one for other keys"
            }
            do throws(RuleFault) {
                _ = try ValueRule(Array(value))
                return nil
            } catch {
                return "this is no rule: \(error)"
            }
        }
        if key.starts(with: ReservedKeys.history) {
            let count = Int(String(decoding: value, as: UTF8.self))
            if count.map({ !KeptVersions.allowed.contains($0) }) ?? true {
                return """
                    the number of versions to keep is one from \(KeptVersions.allowed.lowerBound) to \
                    \(KeptVersions.allowed.upperBound); kvctl history keep writes it
                    """
            }
        }
        return nil
    }

    private static func text(_ bytes: ArraySlice<UInt8>) -> String {
        bytes.isEmpty ? "all keys" : String(decoding: bytes, as: UTF8.self)
    }

    /// The request with the rules that it fits.
    func checked(_ request: ClientRequest) -> Result<ClientRequest, RequestFailure> {
        let checks = ValueChecks(fault: { fault(of: $0, under: $1) }, revision: { revision })
        // What can't be read is refused by the replica.
        if let failure = request.writes.flatMap(checks.failure) { return .failure(failure) }
        var request = request
        request.extras += EntryExtras(checkedRules: revision).encode()
        return .success(request)
    }
}

extension ClientRequest {
    /// What the request may write; nil if it can't be read.
    var writes: TxnRequest? {
        switch kind {
        case .put: (try? PutRequest(decoding: body[...])).map { TxnRequest($0) }
        case .txn: try? TxnRequest(decoding: body[...])
        case .memory: (try? LeaseTransaction(decoding: body[...]))?.transaction
        case .range, .deleteRange, .compact, .leaseGrant, .leaseRevoke, .leaseKeepAlive,
            .leaseTimeToLive, .leaseLeases, .memberList, .hashKV, .changeMembership, .member,
            .moveLeader, .alarm, .auth, .barrier, .probe:
            nil
        }
    }
}

extension ClientRequest.Kind {
    /// Whether the request may hold values to be written.
    var bringsValues: Bool {
        switch self {
        case .put, .txn, .memory(.provisional), .memory(.will): true
        case .range, .deleteRange, .compact, .leaseGrant, .leaseRevoke, .leaseKeepAlive,
            .leaseTimeToLive, .leaseLeases, .memberList, .hashKV, .changeMembership, .member,
            .moveLeader, .alarm, .auth, .barrier, .probe, .memory(.history), .memory(.wills),
            .memory(.changes), .memory(.purge):
            false
        }
    }
}
