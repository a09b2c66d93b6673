/// What makes a member unhealthy although it responds. This is the one definition behind `kvctl
/// endpoint health`, `kvctl doctor` and the metric `martlet_health_problem`, whose label is the raw
/// value.
package enum HealthProblem: String, CaseIterable, Sendable {
    case dataDirectoryMissing = "data_directory_missing"
    case dataDirectoryUnwritable = "data_directory_unwritable"
    case filesDamaged = "files_damaged"
    case diskFull = "disk_full"
    case diskStalled = "disk_stalled"
    case auditLogUnwritable = "audit_log_unwritable"
    case behind
    case peerCertificate = "peer_certificate"
    case peerUnreachable = "peer_unreachable"
    case tlsFile = "tls_file"
    case duplicateBootstrap = "duplicate_bootstrap"
    case restoreMinority = "restore_minority"
}

extension MemberDetails {
    /// The member's problems, each with its description.
    package var problems: [(kind: HealthProblem, text: String)] {
        HealthProblem.allCases.compactMap { kind in describe(kind).map { (kind, $0) } }
    }

    /// Returns nil unless the member has this problem.
    package func describe(_ problem: HealthProblem) -> String? {
        switch problem {
        case .dataDirectoryMissing:
            isDataDirectoryMissing
                ? "the member's data directory, or a file in it, was deleted or moved, so a restart loses its data"
                : nil
        case .dataDirectoryUnwritable:
            dataDirectoryFailure.map {
                "the member cannot create files in its data directory, and stops when it needs one: \($0)"
            }
        case .filesDamaged:
            isRepairing
                ? "the member is replacing damaged or missing files, and could not restart before it has finished"
                : nil
        case .diskFull: isDiskFull ? "the member's disk is full, so it rejects writes" : nil
        case .auditLogUnwritable:
            auditLogFailure.map { "the member cannot write its audit log: \($0)" }
        case .diskStalled: isDiskStalled ? "the member's disk has stalled" : nil
        case .behind: isBehind ? "the member is behind its cluster" : nil
        case .peerCertificate: peerCertificateProblem
        case .peerUnreachable:
            unreachablePeers.isEmpty
                ? nil
                : "the member cannot reach \(unreachablePeers.joined(separator: ", ")), so the "
                    + "cluster may not survive the loss of its leader"
        case .tlsFile: unusableTLSFile.map { "a restart would fail to load its TLS files: \($0)" }
        case .duplicateBootstrap: duplicateBootstrap
        case .restoreMinority: restoreMinority
        }
    }
}
