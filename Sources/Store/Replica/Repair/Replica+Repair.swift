import MartletDurableLog

/// The repair of a running member's files: it writes them again from memory.
///
/// A damaged snapshot gets a successor. A damaged segment is condemned, so that the log leaves it and
/// a snapshot covers it. Whoever finds the damage calls `NodeState.beginRepair`: the shell's monitors
/// through `repair`, a snapshot transfer, or the log itself.
extension Replica {
    /// The files that a restart needs, apart from those that are being replaced.
    package var neededFiles: [NeededFile] {
        let segments: [NeededFile] = node.log.neededSegments.map {
            NeededFile(name: $0.file, byteCount: $0.byteCount, content: .segment($0))
        }
        return fixedRecords.filter { !records.isReplacing($0.name) } + segments
            + [snapshots.neededFile].compactMap { $0 }
    }

    package var directoryCheck: DirectoryCheck {
        DirectoryCheck(files: neededFiles, firstSegment: node.log.firstSegment)
    }

    /// False if the member has dropped the file since it was checked, or is replacing it already.
    package func needsRepair(_ damage: FileDamage) -> Bool {
        damage.straySegment != nil || neededFiles.contains { $0.name == damage.file }
    }

    /// Whether a restart could read a file that is not among `neededFiles`.
    package var isReplacingFiles: Bool {
        snapshots.isReplacingFiles(node) || fixedRecords.contains { records.isReplacing($0.name) }
    }

    /// Records whether the data directory has been moved, replaced or emptied.
    package mutating func setDirectoryLost(_ isLost: Bool) { node.log.isDirectoryLost = isLost }

    mutating func repair(_ damage: FileDamage) {
        if let stray = damage.straySegment {
            node.log.remove(stray: stray)
            return node.beginRepair(damage.cause)
        }
        guard let file = neededFiles.first(where: { $0.name == damage.file }) else { return }
        switch file.content {
        case .segment(let segment): node.log.replace(segment: segment.number)
        case .snapshot: snapshots.replaceNewest()
        case .record(let bytes): records.write(bytes, to: file.name)
        }
        node.beginRepair(damage.cause)
    }

    mutating func endRepairIfDone() {
        guard node.isRepairing, !isReplacingFiles else { return }
        node.isRepairing = false
        node.effects.append(.repaired)
    }
}

extension NodeState {
    /// Damage that is found during a repair counts as part of it.
    mutating func beginRepair(_ cause: LogError) {
        if !isRepairing { repairCount += 1 }
        isRepairing = true
        effects.append(.repairing(cause))
    }
}
