import KVCore
import MartletJSONCoding
import MartletSettings

/// What an export to etcd's format contains, and what it leaves out.
struct ExportReport {
    /// The counts that are known only if kvctl has encoded the export itself.
    struct Details {
        let leaseCount: Int
        let userCount: Int
        let roleCount: Int
        let omitted: ExtensionCounts
    }

    /// etcd's default for `--quota-backend-bytes`, which limits the size of its database file.
    private static let etcdQuotaBytes: Int = 2 << 30

    let revision: Int64
    let keyCount: Int
    let byteCount: Int
    let details: Details?

    init(_ view: StoreView, byteCount: Int) {
        revision = view.revision
        keyCount = view.liveKeyCount
        self.byteCount = byteCount
        details = Details(
            leaseCount: view.leaseCount, userCount: view.auth.userNames.count,
            roleCount: view.auth.roleNames.count, omitted: view.extensionCounts())
    }

    init(_ summary: SnapshotSummary) {
        revision = summary.revision
        keyCount = summary.keyCount
        byteCount = summary.byteCount
        details = nil
    }

    func headline(destination: String) -> String {
        var counts: [String] = [Words.count(keyCount, "key")]
        if let details {
            counts += [
                Words.count(details.leaseCount, "lease"), Words.count(details.userCount, "user"),
                Words.count(details.roleCount, "role"),
            ]
        }
        return """
            Exported revision \(revision) to \(destination) (\(Printer.size(Int64(byteCount)))): \
            \(counts.joined(separator: ", "))
            """
    }

    var warnings: [String] {
        let quota: String = """
            the snapshot exceeds etcd's default quota of 2 GiB; start etcd with a larger \
            --quota-backend-bytes, or it will reject writes
            """
        return omissions + (byteCount > Self.etcdQuotaBytes ? [quota] : [])
    }

    private var omissions: [String] {
        guard let omitted = details?.omitted else {
            return [
                """
                the member sent etcd's format, which has no validation rules, change history, last \
                wills or pending confirmations; a Martlet member logs how many it left out
                """
            ]
        }
        let kinds: [(count: Int, noun: String, effect: String)] = [
            (omitted.validationRules, "validation rule", "exported as plain keys, not enforced"),
            (omitted.changeHistoryRecords, "change history record", "omitted"),
            (omitted.lastWills, "last will", "omitted; the leases will expire without them"),
            (
                omitted.pendingConfirmations, "pending confirmation",
                "omitted; the unconfirmed changes become permanent"
            ),
        ]
        return kinds.filter { $0.count > 0 }.map {
            "etcd cannot hold \(Words.count($0.count, $0.noun)): \($0.effect)"
        }
    }
}

extension Printer {
    func exported(_ report: ExportReport, path: String) -> [UInt8] {
        func integers(_ counts: KeyValuePairs<String, Int>) -> [(String, JSON)] {
            counts.map { ($0.key, .integer(Int64($0.value))) }
        }
        var members: [(String, JSON)] = [
            ("path", .string(path)), ("revision", .integer(report.revision)),
        ]
        members += integers(["totalKey": report.keyCount, "totalSize": report.byteCount])
        if let details = report.details {
            members += integers([
                "leases": details.leaseCount, "users": details.userCount,
                "roles": details.roleCount,
            ])
            let omitted: [(String, JSON)] = integers([
                "validationRules": details.omitted.validationRules,
                "changeHistoryRecords": details.omitted.changeHistoryRecords,
                "lastWills": details.omitted.lastWills,
                "pendingConfirmations": details.omitted.pendingConfirmations,
            ])
            members.append(("omitted", .object(omitted)))
        }
        return result(report.headline(destination: path), members)
    }
}
