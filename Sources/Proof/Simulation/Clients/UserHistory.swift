import EtcdWire
import KVCore

/// Every auth state that was ever in effect. A member authorizes a request with a state that it has
/// applied, which may be older than the request only for a serializable read.
struct UserHistory {
    private struct State {
        var users: UserModel
        /// The store's revision when this state took effect. Later revisions were written under
        /// this state or a newer one.
        var revision: Int64
    }
    private var states: [State]

    /// Starts with an empty state followed by `users`, because a member that joins a restored
    /// cluster has no users until it catches up.
    init(_ users: UserModel = UserModel()) {
        states = [State(users: UserModel(), revision: 0), State(users: users, revision: 0)]
    }

    /// The index of the current state.
    var newest: Int { states.count - 1 }

    mutating func note(_ users: UserModel, at revision: Int64) {
        states.append(State(users: users, revision: revision))
    }

    /// Returns the index of the state under which a revision was written.
    func number(at revision: Int64) -> Int { states.lastIndex { $0.revision < revision } ?? 0 }

    /// Whether any state from index `first` on permits the request.
    func allowed(_ needs: [UserModel.Need], to caller: Principal?, since first: Int) -> Bool {
        states[first...].contains { $0.users.denial(of: needs, by: caller) == nil }
    }

    /// Whether any state from index `first` on denies the request with this error.
    func denied(
        _ needs: [UserModel.Need], to caller: Principal?, with error: EtcdError, since first: Int
    ) -> Bool {
        states[first...].contains { $0.users.denial(of: needs, by: caller) == error }
    }
}

extension EtcdError {
    /// Whether this is an authentication or permission error.
    var isAuthError: Bool {
        [.permissionDenied, .invalidAuthToken, .userNameEmpty].contains(self)
    }
}
