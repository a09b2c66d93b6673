import KVClient
import MartletSettings

/// A write that nobody has named key by key needs consent: an answer at the terminal, or `--yes`. A job
/// has no terminal, and consents by naming the keys or the revision.
extension ChangeSession {
    /// Up to this many deletions are ordinary.
    static let ordinaryDeletions: Int = 10

    /// Nil unless somebody is to be asked.
    func question(about plan: ChangePlan, _ settings: WriteSettings) async throws -> String? {
        guard console.canAsk, !settings.hasConsent, !settings.isDryRun, !plan.allOperations.isEmpty
        else { return nil }
        if let question = plan.question { return "\(question) (\(plan.operations.summary))?" }
        let count: Int =
            plan.isLiteral
            ? try await keysInRanges(of: plan) : plan.operations.count(where: \.isDeletion)
        return count > Self.ordinaryDeletions ? "Delete \(Words.count(count, "key"))?" : nil
    }

    func obtainConsent(to plan: ChangePlan, asking question: String?, _ settings: WriteSettings)
        throws
    {
        if let question {
            guard try console.ask(question, byDefault: false) else {
                throw ChangeError(.noConsent, "nothing was changed")
            }
        } else if let refusal = plan.refusalWithoutConsent, !settings.hasConsent, !settings.isDryRun
        {
            throw refusal
        }
    }

    /// The number of keys in the ranges that a plan deletes, as far as the user may read them.
    func keysInRanges(of plan: ChangePlan) async throws -> Int {
        var count: Int = 0
        for range in plan.allOperations.flatMap(\.deletedRanges) where !range.end.isEmpty {
            var request: Etcd.RangeRequest = .keys(range)
            request.countOnly = true
            count += try await ifPermitted { Int(try await store.range(request).count) } ?? 0
        }
        return count
    }
}
