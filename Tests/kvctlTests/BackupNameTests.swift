import Testing

@testable import kvctl

@Suite("Names of dated backups")
struct BackupNameTests {
    @Test("a name has the UTC time, the cluster and the revision")
    func spelling() {
        let name = BackupName(unixSeconds: 1_767_323_045, storeID: 0xC0FFEE, revision: 42)
        #expect(name.text == "martlet-20260102T030405Z-c0ffee-r42.snap")
        #expect(BackupName(name.text) == name)
    }

    @Test(
        "similar file names are not recognized as backups",
        arguments: [
            "", "backup.snap", "martlet-20260102T030405Z-c0ffee-r42.snap.gz",
            "martlet-20260102T030405Z-c0ffee-r42 (1).snap",
            "martlet-20260102T030405Z-c0ffee-r42.keep",
            "martlet-20260102T030405Z-C0FFEE-r42.snap", "martlet-20260102T030405Z-c0ffee-r042.snap",
            "martlet-20260102T030405Z-c0ffee-r+42.snap", "martlet-20260102-c0ffee-r42.snap",
            "martlet-important-c0ffee-r42.snap", "saved-20260102T030405Z-c0ffee-r42.snap",
            "martlet--20260102T030405Z-c0ffee-r42.snap",
        ])
    func foreign(name: String) {
        #expect(BackupName(name) == nil)
    }

    @Test("backups are ordered by revision before time")
    func order() {
        let early = BackupName(unixSeconds: 1_000, storeID: 1, revision: 10)
        let late = BackupName(unixSeconds: 2_000, storeID: 1, revision: 10)
        let wrongClock = BackupName(unixSeconds: 3_000, storeID: 1, revision: 9)
        #expect(early.isOlder(than: late) && !late.isOlder(than: early))
        #expect(wrongClock.isOlder(than: early) && !early.isOlder(than: early))
    }
}
