/// The fuzz targets that `kvfuzz` can run.
public enum Targets {
    /// Every target in this module.
    public static let all: [any FuzzTarget] = [
        RequestTarget(), MessageTarget(), HTTP2ServerTarget(), HTTP2ClientTarget(),
        MessageFramingTarget(), HeaderBlockTarget(), LogTarget(), LogDamageTarget(),
        SnapshotFileTarget(), SnapshotContentTarget(), EntryTarget(), ClientRequestTarget(),
        PeerTarget(), EtcdBackupTarget(), JSONTarget(), ValueRulesTarget(),
    ]

    /// Returns the target with this name, if there is one.
    public static func named(_ name: String) -> (any FuzzTarget)? {
        all.first { $0.name == name }
    }
}
