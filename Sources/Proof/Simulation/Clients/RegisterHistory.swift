import EtcdMessages
import Foundation
import MartletRaftCore
import MartletReplica
import SwiftProtobuf

/// The times and values of single-key operations as clients observed them, without revisions.
///
/// `OrderSearch` checks this history for linearizability. That is slow, but catches errors in the
/// revisions that `Oracle` relies on. The history is recorded only in runs whose clients put,
/// delete and read single keys.
struct RegisterHistory {
    enum Action: Equatable {
        /// Writes a value; nil deletes.
        case write([UInt8]?)
        /// Reads this value.
        case read([UInt8]?)
    }
    struct Operation: Equatable {
        var action: Action
        var invoked: Microseconds
        /// When the response arrived, or `.max` if the outcome is unknown and the write may take
        /// effect later.
        var returned: Microseconds
    }

    private let isRecording: Bool
    private var open: [SimulatedRequestID: Operation] = [:]
    private(set) var operations: [[UInt8]: [Operation]] = [:]

    init(isRecording: Bool) { self.isRecording = isRecording }

    mutating func invoked(_ request: SimulatedRequest) {
        guard isRecording, let action = request.registerAction else { return }
        open[request.id] = Operation(action: action, invoked: request.invokedAt, returned: .max)
    }

    mutating func succeeded(_ request: SimulatedRequest, _ message: [UInt8], now: Microseconds) {
        guard var operation = open.removeValue(forKey: request.id), let key = request.registerKey
        else {
            return
        }
        operation.returned = now
        if case .range = request.operation {
            let response = try? Etcdserverpb_RangeResponse(serializedBytes: message)
            operation.action = .read(response?.kvs.first.map { Array($0.value) })
        }
        operations[key, default: []].append(operation)
    }

    mutating func failed(_ request: SimulatedRequest, _ failure: RequestFailure) {
        switch failure.error {
        case .noLeader, .tooManyRequests, .noSpace, .corrupt, .useAnotherMember:
            open[request.id] = nil
        default: abandoned(request)
        }
    }

    /// Records a request without a response. A write may take effect at any later time, and a read
    /// is dropped.
    mutating func abandoned(_ request: SimulatedRequest) {
        guard let operation = open.removeValue(forKey: request.id), let key = request.registerKey,
            case .write = operation.action
        else { return }
        operations[key, default: []].append(operation)
    }
}

extension SimulatedRequest {
    fileprivate var registerKey: [UInt8]? {
        switch operation {
        case .put(let put): Array(put.key)
        case .deleteRange(let deletion): Array(deletion.key)
        case .range(let range): Array(range.key)
        case .txn, .compact, .grant, .keepAlive, .revoke, .timeToLive, .leases, .members, .hash,
            .users, .confirmedCommit, .will:
            nil
        }
    }

    fileprivate var registerAction: RegisterHistory.Action? {
        switch operation {
        case .put(let put): .write(Array(put.value))
        case .deleteRange: .write(nil)
        case .range(let range): range.serializable ? nil : .read(nil)
        case .txn, .compact, .grant, .keepAlive, .revoke, .timeToLive, .leases, .members, .hash,
            .users, .confirmedCommit, .will:
            nil
        }
    }
}
