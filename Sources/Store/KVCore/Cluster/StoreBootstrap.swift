extension Store {
    /// Creates the empty store of a new cluster with these members.
    ///
    /// Every initial member derives the same record from the bootstrap configuration, so it needs
    /// no log entry.
    public init(limits: StoreLimits, membership record: MembershipRecord) {
        self.init(limits: limits)
        membership.apply(record)
    }
}
