import EtcdWire

extension SecretMarks.Mark {
    package init(_ pair: Etcd.KeyValue) {
        self.init(prefix: pair.key.dropFirst(ReservedKeys.secrets.count), text: pair.value)
    }
}

extension KeyStore {
    /// The marks that concern the keys which the user may read.
    ///
    /// etcd denies this to a user without permission for all marks.
    package func secretMarks() async throws(KVClientError) -> SecretMarks {
        SecretMarks(
            try await state(of: .prefix(ReservedKeys.secrets)).pairs.map(SecretMarks.Mark.init))
    }
}
