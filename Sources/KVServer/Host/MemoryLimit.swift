import Glibc
import Logging
import MartletReplica

/// The tightest limit on this process's memory: its cgroup's, an rlimit, or the machine's RAM.
struct MemoryLimit: Equatable, Sendable {
    /// The memory reserved for the program, thread stacks, the log's tail and peer buffers.
    private var reservedBytes: UInt64 { min(128 << 20, residentBytes / 2) }
    /// The memory needed per byte of the space quota: about 1.4 for small keys, twice that during a
    /// snapshot, and 0.1 for the change history.
    private static let bytesPerDataByte: UInt64 = 3
    /// Memory that is mapped but not resident: 8 MiB for each thread's stack, and address space
    /// that the allocator retains.
    private static let unusedMappingBytes: UInt64 = 128 << 20

    /// The memory of an idle client connection, which the client memory budget does not count.
    static let connectionBytes: (plaintext: Int, tls: Int) = (32 << 10, 96 << 10)

    let bytes: UInt64
    let source: String
    /// An rlimit applies to mapped memory, a cgroup's limit only to resident memory.
    var limitsMappings: Bool = false

    /// The limit at the time the process started.
    static let current: MemoryLimit = {
        let pages = UInt64(clamping: sysconf(Int32(_SC_PHYS_PAGES)))
        let ram = MemoryLimit(
            bytes: pages > 0 ? pages * UInt64(getpagesize()) : .max, source: "RAM")
        return (cgroupLimits(reading: KernelFile.read) + resourceLimits)
            .reduce(ram) { $1.residentBytes < $0.residentBytes ? $1 : $0 }
    }()

    var residentBytes: UInt64 {
        bytes - (limitsMappings ? min(Self.unusedMappingBytes, bytes / 2) : 0)
    }

    /// The default of `--client-memory-bytes`.
    var defaultClientBytes: Int {
        Int(min(256 << 20, max(UInt64(Self.minClientBytes), residentBytes / 8)))
    }

    /// The smallest client memory budget, which holds a few requests and responses of the default
    /// maximum size.
    static let minClientBytes: Int = 16 << 20

    /// Returns the largest space quota that fits in addition to the client memory budget.
    func dataBytes(beside clientBytes: Int) -> UInt64 {
        let rest: UInt64 = residentBytes - reservedBytes
        // A budget that does not fit must not make every write compact the history.
        return (rest - min(UInt64(clientBytes), rest * 7 / 8)) / Self.bytesPerDataByte
    }

    /// Returns the resident memory that a member needs apart from `connectionBytes`, or nil if the
    /// quota sets no bound.
    func requirement(quotaBytes: UInt64, clientBytes: Int) -> UInt64? {
        guard quotaBytes < 1 << 60 else { return nil }
        return quotaBytes * Self.bytesPerDataByte + reservedBytes + UInt64(clientBytes)
    }

    /// Returns the settings adjusted to this limit, and logs how their quota relates to it.
    func applied(to settings: ReplicaSettings, clientBytes: Int, logger: Logger) -> ReplicaSettings
    {
        let dataBytes: UInt64 = settings.history.memoryBudgetBytes
        var settings = settings
        // The memory budget bounds the pending requests, and a count would reject any client's.
        settings.maxPendingRequests = .max
        let keptBytes: Int = MemoryBudget.keptBytes(of: clientBytes)
        settings.scheduling.keptMemoryBytes = keptBytes
        settings.scheduling.minShareBytes = MemoryBudget.lightBytes
        // The budget learns of these events only after they have been sent.
        settings.workLimits.watches.fanOutBytes = min(
            settings.workLimits.watches.fanOutBytes, keptBytes)
        settings.workLimits.watches.sentBytes = settings.workLimits.watches.streamBytes
        // A restart reads the log since the last snapshot into memory.
        settings.snapshotLogBytes = min(settings.snapshotLogBytes, Int(clamping: dataBytes / 2))
        // The log keeps entries in memory at several stages. On a small machine, they share the budget.
        let stageBytes: Int = Int(clamping: dataBytes / 4)
        let stages: [WritableKeyPath<ReplicaSettings, Int>] = [
            \.raft.maxUncommittedBytes, \.raft.maxInflightBytes, \.maxUnsyncedBytes,
            \.scheduling.maxUnappliedBytes, \.maxTailBytes, \.retainedBytes,
        ]
        for stage in stages { settings[keyPath: stage] = min(settings[keyPath: stage], stageBytes) }
        let metadata: Logger.Metadata = [
            "limit": "\(bytes)", "source": "\(source)",
            "quota": "\(settings.announcedQuotaBytes)", "clientMemory": "\(clientBytes)",
        ]
        if settings.announcedQuotaBytes > dataBytes {
            logger.warning(
                """
                the memory limit is too low for the space quota: history is compacted early, but \
                live keys can exhaust memory; raise the limit, lower --client-memory-bytes, or \
                set --quota-backend-bytes=\(dataBytes)
                """, metadata: metadata)
        } else if settings.announcedQuotaBytes < settings.store.quotaBytes {
            logger.info(
                "the space quota is what fits the memory limit; raise the limit to store more",
                metadata: metadata)
        }
        return settings
    }

    private static var resourceLimits: [MemoryLimit] {
        [(RLIMIT_DATA, "RLIMIT_DATA"), (RLIMIT_AS, "RLIMIT_AS")].compactMap { resource, name in
            var limits = rlimit()
            guard getrlimit(__rlimit_resource_t(resource.rawValue), &limits) == 0 else {
                return nil
            }
            return MemoryLimit(bytes: UInt64(limits.rlim_cur), source: name, limitsMappings: true)
        }
    }

    /// Returns the limits of the process's cgroup and its ancestors, in cgroup v1 and v2. The root
    /// is included, because a container without a cgroup namespace has its own cgroup mounted
    /// there.
    static func cgroupLimits(reading read: (String) -> String) -> [MemoryLimit] {
        read("/proc/self/cgroup").split(separator: "\n").flatMap { line -> [MemoryLimit] in
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3,
                fields[1].isEmpty || fields[1].split(separator: ",").contains("memory")
            else { return [] }
            let (root, file) =
                fields[1].isEmpty
                ? ("/sys/fs/cgroup", "memory.max")
                : ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
            let groups = fields[2].split(separator: "/").map(String.init)
            return (0...groups.count).compactMap { depth in
                let path = ([root] + groups.prefix(depth) + [file]).joined(separator: "/")
                return UInt64(read(path).prefix { $0.isNumber }).map {
                    MemoryLimit(bytes: $0, source: path)
                }
            }
        }
    }
}
