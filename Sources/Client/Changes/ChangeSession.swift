// Changes: the one path that every write of kvctl takes.
//
// A command makes a `ChangePlan`, with the planners in `Imports/`, `Undo/` and `Rollouts/` or by itself.
// `ChangeSession.carryOut` applies the rules in `Guards/` to it, and `Writing/` sends it.
//
// The module prints nothing, parses no arguments, and reaches the store only through `KeyStore`.

import KVClient

/// The person or the job that asks for a change.
package protocol ChangeConsole: Sendable {
    /// Whether somebody can see and answer a question.
    var canAsk: Bool { get }
    func ask(_ question: String, byDefault: Bool) throws -> Bool
    func note(_ text: String)
    /// Shows how far a change in batches has come; nil when it is over.
    func progress(_ text: String?)
    /// Completes a kvctl command, so that it reaches the same cluster.
    func suggestion(_ command: String) -> String
    /// The time, author and reason of a change, on one line.
    func describe(_ note: Etcd.ChangeNote) -> String
}

/// How the user wants a plan to be written.
package struct WriteSettings: Sendable {
    /// Replaces the plan's reason, unless it is empty.
    package var reason: String = ""
    package var isDryRun: Bool = false
    /// The time after which the cluster reverts the change, unless somebody confirms it.
    package var confirmationSeconds: Int64?
    /// Whether a change that exceeds the server's limits may be split.
    package var allowsBatches: Bool = false
    /// Whether the user has answered any question in advance.
    package var hasConsent: Bool = false

    package init() {}
}

/// A store, and the user who changes it.
package struct ChangeSession: Sendable {
    /// Reads those keys under a prefix that a user may read, who may not read all of them.
    package typealias PartialRead = @Sendable (_ prefix: [UInt8]) async throws -> [Etcd.KeyValue]

    package let store: any KeyStore
    package let console: any ChangeConsole
    /// Gives a transient failure, such as an election, time to pass.
    let retryPause: Duration
    let readPermitted: PartialRead

    package init(
        _ store: any KeyStore, _ console: any ChangeConsole, retryPause: Duration = .zero,
        readPermitted: @escaping PartialRead = { _ in [] }
    ) {
        self.store = store
        self.console = console
        self.retryPause = retryPause
        self.readPermitted = readPermitted
    }

    /// Guards a plan and writes it. It throws `IncompleteChange` if the writing of a computed plan
    /// fails, and any other error only if nothing is known to be written.
    ///
    /// - Parameters:
    ///   - preview: shows the plan, before it can be refused. `isAsking` is true if a question follows.
    ///   - approve: the last step that can prevent the write. It is where a wait checks its permissions.
    ///   - report: receives the result at once, before the notes about its effects.
    @discardableResult
    package func carryOut(
        _ draft: ChangePlan, _ settings: WriteSettings,
        preview: (ChangePlan, _ isAsking: Bool) async throws -> Void = { _, _ in },
        approve: (ChangePlan) async throws -> Void = { _ in },
        report: (ChangeResult) throws -> Void = { _ in }
    ) async throws -> ChangeResult {
        try await checkSelections(of: draft)
        let plan: ChangePlan = try await sparingMarks(in: draft)
        let question: String? = try await question(about: plan, settings)
        try await preview(plan, question != nil)
        if let objection = plan.objection { throw objection }
        try await checkPermanentKeys(of: plan)
        try await checkUnconfirmedChanges(beside: plan, settings)
        try await checkValues(of: plan, settings)
        var writer = ChangeWriter(plan, settings, self)
        // Nobody is asked about a change that the server would reject.
        if question != nil { _ = try await writer.rehearse() }
        try obtainConsent(to: plan, asking: question, settings)
        try await approve(plan)
        let result: ChangeResult =
            settings.isDryRun ? try await writer.predict() : try await writer.write()
        try report(result)
        await noteEffects(of: result, plan)
        return result
    }

    package func note(hint: String?) {
        if let hint { console.note(hint) }
    }
}
