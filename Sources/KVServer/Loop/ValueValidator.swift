import EtcdWire
import KVCore
import Logging
import MartletPrefixMap
import MartletReplica
import NIOCore
import Synchronization

/// Validates values and compiles rules on a `FairWorker`: a few hundred bytes of YAML can take half
/// a second. The event loop holds only the prefixes that have a rule.
///
/// `@unchecked Sendable`: the worker's thread uses only `stored` and `logger`.
final class ValueValidator: @unchecked Sendable {
    /// The time after which a request with more values yields the thread to other clients.
    private static let stepTime: TimeAmount = .milliseconds(10)
    /// The thread time allowed for one `CheckValues` request.
    private static let checkTime: TimeAmount = .milliseconds(100)

    private enum Step: Sendable {
        case rejected(RequestFailure)
        /// The remaining values, and the revision of the rules that the checked values passed.
        case passed(rest: ArraySlice<PutRequest>, revision: Int64)
    }

    private let loop: any EventLoop
    private let logger: Logger
    private let stored: Mutex<(rules: StoredValidationRules, generation: UInt64)?> = Mutex(nil)
    @exclusivity(unchecked) private var prefixes: PrefixMap<Void> = PrefixMap()
    @exclusivity(unchecked) private var revision: Int64 = 0
    private var validations: [RequestID: Cancellation] = [:]
    private lazy var worker: FairWorker<CompiledRules> = FairWorker(loop: loop) {
        CompiledRules()
    }

    init(loop: any EventLoop, logger: Logger) {
        self.loop = loop
        self.logger = logger
    }

    /// The callbacks that the replica uses on the event loop.
    var checks: ValueChecks {
        ValueChecks(
            applies: { [unowned self] in applies(to: $0) },
            revision: { [unowned self] in revision })
    }

    private func applies(to key: ArraySlice<UInt8>) -> Bool {
        guard let target = CompiledRules.ruleLookupKey(of: key) else {
            return key.starts(with: ReservedKeys.rules) || key.starts(with: ReservedKeys.history)
        }
        return prefixes.entry(for: target) != nil
    }

    /// Replaces the rules with the stored ones. The worker compiles them and logs the invalid ones.
    func load(_ rules: StoredValidationRules) {
        prefixes = PrefixMap(rules.rules.map { (prefix: $0.prefix, value: ()) })
        revision = rules.revision
        stored.withLock { $0 = (rules, ($0?.generation ?? 0) + 1) }
        guard !prefixes.isEmpty else { return }
        submit(for: 0, secrets: SecretMarks(), unless: Cancellation(), { _ in }, finish: { _ in })
    }

    /// Validates a request's values. There is no result after `cancel`.
    func validate(
        _ request: ClientRequest, secrets: SecretMarks,
        _ take: @escaping (Result<ClientRequest, RequestFailure>) -> Void
    ) {
        let cancellation = Cancellation()
        validations[request.id] = cancellation
        func step(_ values: ArraySlice<PutRequest>?, firstRevision: Int64?) {
            submit(for: request.client, secrets: secrets, unless: cancellation) { checker in
                Self.validate(values ?? request.newValues[...], with: checker)
            } finish: { [self] outcome in
                guard let outcome, !cancellation.isCancelled else { return }
                switch outcome {
                case .passed(let rest, let revision) where !rest.isEmpty:
                    return step(rest, firstRevision: firstRevision ?? revision)
                // If the rules changed between steps, apply detects it and validates the request
                // again.
                case .passed(_, let revision):
                    take(.success(request.validated(byRules: firstRevision ?? revision)))
                case .rejected(let failure): take(.failure(failure))
                }
                validations[request.id] = nil
            }
        }
        step(nil, firstRevision: nil)
    }

    func cancel(_ request: RequestID) { validations.removeValue(forKey: request)?.cancel() }

    private static func validate(_ values: ArraySlice<PutRequest>, with checker: CompiledRules)
        -> Step
    {
        let end: NIODeadline = .now() + stepTime
        var rest: ArraySlice<PutRequest> = values
        while let put = rest.popFirst() {
            if let fault = checker.validationError(of: put.value, under: put.key) {
                return .rejected(RequestFailure(fault, rejecting: put))
            }
            if .now() > end { break }
        }
        return .passed(rest: rest, revision: checker.revision)
    }

    /// Responds to `CheckValues` with the invalid values among those checked within `checkTime`.
    func check(
        _ values: ValueCheckRequest, secrets: SecretMarks, header: [UInt8],
        for call: DeferredRequest
    ) {
        let (cancellation, endJob) = call.beginJob(
            byteCount: values.pairs.reduce(0) { $0 + $1.key.count + $1.value.count })
        submit(for: call.session.account.id, secrets: secrets, unless: cancellation) {
            checker -> [UInt8] in
            let end: NIODeadline = .now() + Self.checkTime
            var response = ValueCheckResponse(header: header)
            for pair in values.pairs {
                let reason: String? =
                    if let syntax = SyntaxCheck(pair.key) {
                        syntax.reason(against: pair.value)
                    } else {
                        checker.reason(against: pair.value, under: pair.key)
                    }
                response.add(pair, rejectionReason: reason)
                if .now() > end { break }
            }
            return response.encode()
        } finish: { message in
            endJob()
            if let message { call.respond(.success(message)) }
        }
    }

    /// Runs `work` on the worker thread with the newest rules.
    private func submit<Output: Sendable>(
        for client: ClientID, secrets: SecretMarks, unless cancellation: Cancellation,
        _ work: @escaping @Sendable (CompiledRules) -> Output, finish: @escaping (Output?) -> Void
    ) {
        let job = { @Sendable [self] (checker: inout CompiledRules) -> Output in
            if let (rules, generation) = stored.withLock({ $0 }), generation != checker.generation {
                checker.generation = generation
                for fault in checker.load(rules) {
                    logger.warning(
                        "ignoring an invalid validation rule: \(fault)")
                }
            }
            checker.secrets = secrets
            return work(checker)
        }
        worker.submit(for: [client], unless: cancellation, job, finish: finish)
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

    /// A transaction that would write the values, for the permission check.
    var puts: TxnRequest {
        var puts = TxnRequest()
        puts.success = pairs.map { pair in
            var put = PutRequest()
            put.key = SyntaxCheck(pair.key)?.target ?? pair.key
            put.value = pair.value
            return .put(put)
        }
        return puts
    }
}
