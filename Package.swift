// swift-tools-version:6.2
import PackageDescription

/// The modules that we import from other packages.
let externalModules: [String: [String]] = [
    "swift-argument-parser": ["ArgumentParser"],
    "swift-asn1": ["SwiftASN1"],
    "swift-certificates": ["X509"],
    "swift-collections": ["HashTreeCollections", "HeapModule"],
    "swift-configuration": ["Configuration", "ConfigurationTesting"],
    "swift-crypto": ["Crypto", "CryptoExtras"],
    "swift-log": ["InMemoryLogging", "Logging"],
    "swift-nio": [
        "NIOConcurrencyHelpers", "NIOCore", "NIOEmbedded", "NIOHTTP1", "NIOPosix", "NIOTLS",
        "NIOWebSocket",
    ],
    "swift-nio-http2": ["NIOHPACK"],
    "swift-nio-ssl": ["NIOSSL"],
    "swift-protobuf": ["SwiftProtobuf"],
    "swift-service-lifecycle": ["ServiceLifecycle", "UnixSignals"],
    "swift-subprocess": ["Subprocess"],
    "swift-system": ["SystemPackage"],
]

/// Each target lists exactly the modules that it imports; `Scripts/lint.sh` verifies that.
/// `docs/internals/architecture.md` describes the modules.
let package = Package(
    name: "martlet",
    platforms: [.macOS(.v15)],
    products: [
        .executable(name: "kvserver", targets: ["KVServer"]),
        .executable(name: "kvctl", targets: ["kvctl"]),
        .executable(name: "kvsim", targets: ["kvsim"]),
        .executable(name: "kvagent", targets: ["kvagent"]),
        .library(name: "KVClient", targets: ["KVClient"]),
        .library(name: "KVConfiguration", targets: ["KVConfiguration"]),
        .library(name: "KVDiscovery", targets: ["KVDiscovery"]),
        .library(name: "KVRollouts", targets: ["KVRollouts"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-asn1", from: "1.7.4"),
        .package(url: "https://github.com/apple/swift-certificates", from: "1.21.1"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-configuration", from: "1.4.0", traits: []),
        .package(url: "https://github.com/apple/swift-crypto", from: "4.5.2"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-http2", from: "1.46.0"),
        // CPathValidation includes its private BoringSSL headers, which any minor version can change.
        .package(url: "https://github.com/apple/swift-nio-ssl", .upToNextMinor(from: "2.37.6")),
        // Its default traits import all of Foundation, which adds 40 MB of ICU data to a program.
        .package(url: "https://github.com/apple/swift-protobuf", from: "1.39.0", traits: []),
        .package(url: "https://github.com/apple/swift-system", from: "1.8.1"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/swiftlang/swift-subprocess", from: "1.0.2", traits: []),
    ],
    targets: [
        .systemLibrary(
            name: "CMartletLZ4", path: "Sources/Support/C/CLZ4", providers: [.apt(["liblz4-dev"])]),
        .systemLibrary(
            name: "CMartletZlib", path: "Sources/Support/C/CZlib", providers: [.apt(["zlib1g-dev"])]
        ),
        .systemLibrary(
            name: "CMartletYAML", path: "Sources/Support/C/CYAML", pkgConfig: "yaml-0.1",
            providers: [.apt(["libyaml-dev"]), .yum(["libyaml-devel"]), .brew(["libyaml"])]),
        .systemLibrary(
            name: "CMartletCrypt", path: "Sources/Support/C/CCrypt",
            providers: [.apt(["libcrypt-dev"])]),
        .systemLibrary(name: "CMartletEpoll", path: "Sources/Support/C/CEpoll"),
        .systemLibrary(name: "CMartletPrefetch", path: "Sources/Support/C/CPrefetch"),
        .target(
            name: "CMartletResolver", path: "Sources/Support/C/CResolver",
            linkerSettings: [.linkedLibrary("resolv")]),
        library("Sources/Support/C/CCRC32C"),
        library("Sources/Support/C/CAsyncIO"),
        library("Sources/Support/C/CGuard"),
        library("Sources/Support/C/CTime"),
        library("Sources/Support/C/CServiceProcess"),
        .target(
            name: "CMartletJemalloc", path: "Sources/Support/C/CJemalloc",
            linkerSettings: [.linkedLibrary("jemalloc")]),
        library("Sources/Support/C/CPathValidation", ["NIOSSL"]),
        .target(
            name: "CMartletRelease", path: "Sources/Support/C/CRelease",
            cSettings: [
                .define("MARTLET_COMMIT", to: "\"\(Context.environment["MARTLET_COMMIT"] ?? "")\"")
            ]),

        library("Sources/Support/Release", ["CMartletRelease"]),
        library("Sources/Support/ClusterPrograms", ["KVServer", "kvctl"]),
        library("Sources/Support/Settings", ["MartletIPAddresses", "MartletTextDecoding"]),
        library("Sources/Support/ByteCoding"),
        library("Sources/Support/JSONCoding", ["MartletByteCoding"]),
        library(
            "Sources/Support/YAMLParsing",
            ["CMartletYAML", "MartletJSONCoding", "MartletTextDecoding"]),
        library(
            "Sources/Support/ConfigDocuments",
            ["MartletJSONCoding", "MartletTextDecoding", "MartletYAMLParsing"]),
        library(
            "Sources/Support/ServiceProcess",
            ["CMartletServiceProcess", "Logging", "MartletJSONCoding"]),
        .target(
            name: "MartletTextDecoding", path: "Sources/Support/TextDecoding",
            swiftSettings: scriptSettings("MartletTextDecoding"),
            linkerSettings: [.linkedLibrary("iconv", .when(platforms: [.macOS]))]),
        library("Sources/Support/RegularExpressions", ["MartletTextDecoding"]),
        library("Sources/Support/PrefixMap"),
        library(
            "Sources/Support/FileAccess",
            ["MartletByteCoding", "MartletJSONCoding", "MartletSettings"]),
        library("Sources/Support/IPAddresses"),
        library("Sources/Support/LineDiff"),

        library("Sources/Etcd/EtcdMessages", ["SwiftProtobuf"], exclude: ["proto"]),
        library("Sources/Etcd/EtcdWire", ["MartletByteCoding", "MartletPrefixMap"]),
        library(
            "Sources/Etcd/EtcdJSON", ["EtcdWire", "MartletByteCoding", "MartletJSONCoding"],
            exclude: ["additions.proto"]
        ),
        library(
            "Sources/Etcd/EtcdBackup",
            ["EtcdWire", "KVCore", "MartletByteCoding", "MartletDurableLog"]),

        library("Sources/Store/Bounds"),
        library(
            "Sources/Store/Validation",
            [
                "MartletConfigDocuments", "MartletIPAddresses", "MartletJSONCoding",
                "MartletPrefixMap", "MartletRegularExpressions", "MartletSettings",
                "MartletTextDecoding", "MartletYAMLParsing",
            ]),
        library("Sources/RaftCore", ["MartletBounds"]),
        library(
            "Sources/Store/KVCore",
            [
                "CMartletPrefetch", "EtcdWire", "MartletBounds", "MartletByteCoding",
                "MartletJSONCoding", "MartletPrefixMap",
            ]),
        library(
            "Sources/Store/DurableLog",
            ["CMartletCRC32C", "CMartletLZ4", "MartletBounds", "MartletByteCoding"]),
        library("Sources/Store/DataDirectory", ["CMartletAsyncIO", "MartletDurableLog"]),
        library(
            "Sources/Store/Replica",
            [
                "EtcdWire", "KVCore", "MartletBounds", "MartletByteCoding", "MartletDurableLog",
                "MartletRaftCore",
            ]),
        library("Sources/Store/Locks", ["EtcdWire", "MartletReplica"]),

        library(
            "Sources/Network/SocketTransport",
            ["CMartletEpoll", "HeapModule", "MartletIPAddresses", "NIOCore"]),
        library(
            "Sources/Network/HTTP1Client",
            ["MartletIPAddresses", "MartletTextDecoding", "NIOCore", "NIOHTTP1", "NIOPosix"]),
        library("Sources/Network/HTTP1Server", ["MartletTextDecoding", "NIOCore", "NIOHTTP1"]),
        library(
            "Sources/Network/Probing",
            [
                "MartletByteCoding", "MartletHTTP1Client", "MartletIPAddresses",
                "MartletSecureTransport", "MartletSettings", "MartletTextDecoding", "NIOCore",
                "NIOPosix", "NIOSSL",
            ]),
        library(
            "Sources/Network/HTTP2",
            ["CMartletZlib", "EtcdWire", "MartletTextDecoding", "NIOCore", "NIOHPACK", "NIOHTTP1"]),
        library(
            "Sources/Network/Certificates",
            [
                "Crypto", "MartletByteCoding", "MartletIPAddresses", "MartletTextDecoding",
                "SwiftASN1", "X509",
            ]),
        library(
            "Sources/Network/SecureTransport",
            [
                "CMartletPathValidation", "MartletByteCoding", "MartletCertificates",
                "MartletFileAccess", "MartletIPAddresses", "NIOCore", "NIOSSL", "NIOTLS",
            ]),

        .target(name: "CMartletWebUI", path: "Sources/WebUI", exclude: ["Files"]),
        program(
            "Sources/KVServer",
            [
                "CMartletAsyncIO", "CMartletCrypt", "CMartletJemalloc", "CMartletResolver",
                "CMartletWebUI", "CMartletZlib", "Crypto", "CryptoExtras", "EtcdBackup", "EtcdJSON",
                "EtcdWire", "KVCore", "Logging", "MartletByteCoding", "MartletCertificates",
                "MartletDataDirectory", "MartletDurableLog", "MartletFileAccess",
                "MartletHTTP1Client", "MartletHTTP1Server", "MartletHTTP2", "MartletIPAddresses",
                "MartletJSONCoding",
                "MartletLocks", "MartletPrefixMap", "MartletRaftCore", "MartletRelease",
                "MartletReplica", "MartletSecureTransport", "MartletServiceProcess",
                "MartletSettings", "MartletSocketTransport", "MartletTextDecoding",
                "MartletValidation", "MartletYAMLParsing", "NIOCore", "NIOHTTP1", "NIOPosix",
                "NIOWebSocket",
            ]),

        library(
            "Sources/Client/KVClient",
            [
                "Crypto", "EtcdMessages", "EtcdWire", "Logging", "MartletHTTP2",
                "MartletIPAddresses", "MartletSecureTransport", "MartletSettings", "NIOCore",
                "NIOPosix", "ServiceLifecycle", "SwiftProtobuf",
            ]),
        library(
            "Sources/Client/KVConfiguration",
            [
                "Configuration", "EtcdWire", "KVClient", "KVRollouts", "Logging",
                "MartletByteCoding",
                "MartletConfigDocuments", "MartletFileAccess", "MartletJSONCoding",
                "MartletTextDecoding", "MartletYAMLParsing", "ServiceLifecycle",
            ]),
        library(
            "Sources/Client/KVDiscovery",
            [
                "HashTreeCollections", "KVClient", "Logging", "MartletFileAccess",
                "MartletIPAddresses", "MartletJSONCoding", "MartletSettings", "MartletTextDecoding",
                "ServiceLifecycle",
            ]),
        library(
            "Sources/Client/ConsulRecords",
            ["KVClient", "MartletJSONCoding", "MartletTextDecoding"]),
        library(
            "Sources/Client/KVRollouts",
            [
                "EtcdWire", "KVClient", "MartletByteCoding", "MartletJSONCoding",
                "MartletTextDecoding",
            ]),
        library("Sources/Client/RollingCore"),
        library(
            "Sources/Client/Changes",
            [
                "EtcdWire", "KVClient", "KVCore", "KVRollouts", "MartletRollingCore",
                "MartletSettings", "MartletTextDecoding", "MartletValidation",
            ]),
        library(
            "Sources/Client/ClientCommand",
            [
                "ArgumentParser", "KVClient", "MartletFileAccess", "MartletSettings",
                "MartletTextDecoding", "NIOPosix",
            ]),
        program(
            "Sources/kvctl",
            [
                "ArgumentParser", "CMartletGuard", "CMartletServiceProcess", "CMartletTime",
                "Crypto", "EtcdBackup",
                "EtcdMessages", "EtcdWire", "KVClient", "KVCore", "KVDiscovery", "KVRollouts",
                "MartletByteCoding", "MartletCertificates", "MartletChanges",
                "MartletClientCommand",
                "MartletConfigDocuments", "MartletConsulRecords", "MartletDataDirectory",
                "MartletDurableLog", "MartletFileAccess", "MartletHTTP1Client",
                "MartletHTTP1Server",
                "MartletIPAddresses", "MartletJSONCoding", "MartletLineDiff", "MartletProbing",
                "MartletRelease", "MartletReplica", "MartletRollingCore", "MartletSecureTransport",
                "MartletServiceProcess", "MartletSettings", "MartletSocketTransport",
                "MartletTextDecoding", "MartletValidation", "NIOCore", "NIOHTTP1", "NIOPosix",
            ]),

        library("Sources/Agent/FilePlanning"),
        library("Sources/Agent/GoTemplate", ["MartletTextDecoding"]),
        library(
            "Sources/Agent/TemplateFunctions",
            [
                "CMartletYAML", "Crypto", "MartletByteCoding", "MartletGoTemplate",
                "MartletIPAddresses", "MartletJSONCoding", "MartletRegularExpressions",
                "MartletSettings", "MartletTextDecoding", "MartletYAMLParsing",
            ]),
        library(
            "Sources/Agent/AgentCore",
            [
                "Crypto", "EtcdMessages", "EtcdWire", "HashTreeCollections", "KVClient",
                "KVDiscovery", "KVRollouts", "Logging", "MartletByteCoding",
                "MartletConfigDocuments", "MartletConsulRecords", "MartletFileAccess",
                "MartletFilePlanning", "MartletGoTemplate", "MartletHTTP1Client",
                "MartletHTTP1Server", "MartletHTTP2", "MartletIPAddresses", "MartletJSONCoding",
                "MartletProbing",
                "MartletServiceProcess", "MartletSettings",
                "MartletSocketTransport", "MartletTemplateFunctions", "MartletTextDecoding",
                "MartletYAMLParsing", "NIOCore", "NIOHTTP1", "NIOPosix", "Subprocess",
                "SystemPackage",
            ]),
        program(
            "Sources/kvagent",
            [
                "ArgumentParser", "KVClient", "KVDiscovery", "KVRollouts", "Logging",
                "MartletAgentCore", "MartletClientCommand", "MartletFileAccess",
                "MartletHTTP1Client", "MartletIPAddresses", "MartletLineDiff", "MartletProbing",
                "MartletRelease", "MartletServiceProcess", "MartletSettings", "NIOCore", "NIOPosix",
            ]),

        library(
            "Sources/Proof/Simulation",
            [
                "EtcdMessages", "EtcdWire", "KVCore", "MartletByteCoding", "MartletDurableLog",
                "MartletLocks", "MartletRaftCore", "MartletReplica", "SwiftProtobuf",
            ]),
        library("Sources/Proof/FleetSimulation", ["MartletRollingCore", "MartletTestSupport"]),
        library("Sources/Proof/Watchdog"),
        program(
            "Sources/Proof/kvsim",
            [
                "ArgumentParser", "MartletBounds", "MartletFleetSimulation", "MartletSimulation",
                "MartletWatchdog",
            ]),
        library(
            "Sources/Proof/Fuzzing",
            [
                "EtcdBackup", "EtcdJSON", "EtcdMessages", "EtcdWire", "KVCore", "MartletByteCoding",
                "MartletDurableLog", "MartletHTTP2", "MartletJSONCoding",
                "MartletRaftCore", "MartletReplica", "MartletTestSupport", "MartletValidation",
                "NIOCore", "NIOHPACK", "SwiftProtobuf",
            ]),
        program("Sources/Proof/kvfuzz", ["ArgumentParser", "MartletFuzzing", "MartletWatchdog"]),

        program(
            "Benchmarks/Load", named: "kvload",
            [
                "ArgumentParser", "EtcdMessages", "EtcdWire", "MartletHTTP2",
                "MartletSecureTransport", "NIOCore", "NIOPosix", "SwiftProtobuf",
            ]),
        library("Benchmarks/CAllocations"),
        program(
            "Benchmarks/Micro", named: "kvmicro",
            [
                "ArgumentParser", "CMartletAllocations", "EtcdWire", "KVCore", "MartletDurableLog",
                "MartletHTTP2", "MartletRaftCore", "MartletReplica", "MartletTestSupport",
                "NIOCore",
            ], exclude: ["thresholds.txt"]),

        application(
            "Examples/greeter", isProgram: true,
            [
                "Configuration", "KVClient", "KVConfiguration", "KVDiscovery", "KVRollouts",
                "Logging", "NIOCore", "NIOPosix", "ServiceLifecycle", "UnixSignals",
            ]),
        application(
            "Tests/ProviderProbe", isProgram: true,
            ["Configuration", "KVClient", "KVConfiguration", "KVRollouts"]),
        application(
            "Tests/ClientGuide", isProgram: false,
            ["Configuration", "KVClient", "KVConfiguration", "KVDiscovery", "ServiceLifecycle"]),

        library("Tests/TestSupport", ["MartletDurableLog"]),
        library("Tests/CTestProcess"),
        library("Tests/ProcessSupport", ["CMartletTestProcess", "MartletTestSupport"]),
        library(
            "Tests/ManualSupport", ["MartletProcessSupport", "MartletTestSupport"],
            exclude: ["Scenarios"]),

        tests(
            "Tests/Agent/AgentCoreTests",
            [
                "KVClient", "KVDiscovery", "Logging", "MartletAgentCore", "MartletConfigDocuments",
                "MartletConsulRecords", "MartletFilePlanning", "MartletLineDiff",
                "MartletProcessSupport",
                "MartletTestSupport", "MartletTextDecoding", "NIOCore", "NIOEmbedded", "NIOHTTP1",
                "NIOPosix",
            ]),
        tests("Tests/Agent/FilePlanningTests", ["MartletFilePlanning"]),
        tests(
            "Tests/Agent/GoTemplateTests", ["MartletGoTemplate", "MartletTestSupport"],
            exclude: ["Cases", "Reference"]),
        tests(
            "Tests/Agent/TemplateFunctionsTests",
            ["MartletGoTemplate", "MartletTemplateFunctions", "MartletTestSupport"],
            exclude: ["Cases", "Samples"]),
        tests("Tests/Client/GreeterTests", ["Configuration", "KVClient", "greeter"]),
        tests(
            "Tests/Client/KVClientTests",
            [
                "Crypto", "EtcdMessages", "EtcdWire", "KVClient", "MartletHTTP2",
                "MartletProcessSupport", "MartletTestSupport", "NIOCore", "NIOPosix",
            ]),
        tests(
            "Tests/Client/KVConfigurationTests",
            [
                "Configuration", "InMemoryLogging", "KVClient", "KVConfiguration", "KVRollouts",
                "Logging",
                "MartletConfigDocuments", "MartletFileAccess",
            ]),
        tests(
            "Tests/Client/KVDiscoveryTests",
            ["KVClient", "KVDiscovery", "MartletJSONCoding", "ServiceLifecycle"]),
        tests("Tests/Client/KVRolloutsTests", ["KVClient", "KVRollouts"]),
        tests(
            "Tests/Client/RollingCoreTests",
            ["MartletFleetSimulation", "MartletRollingCore", "MartletTestSupport"]),
        tests(
            "Tests/Etcd/EtcdBackupTests",
            ["EtcdBackup", "EtcdWire", "KVCore", "MartletProcessSupport", "MartletTestSupport"],
            exclude: ["Samples.tar.xz"]),
        tests(
            "Tests/Etcd/EtcdJSONTests",
            [
                "EtcdJSON", "EtcdMessages", "EtcdWire", "MartletJSONCoding",
                "MartletProcessSupport", "MartletTestSupport", "SwiftProtobuf",
            ]),
        tests(
            "Tests/Etcd/EtcdWireTests",
            ["EtcdMessages", "EtcdWire", "MartletTestSupport", "SwiftProtobuf"]),
        tests(
            "Tests/KVServerTests",
            [
                "EtcdMessages", "EtcdWire", "KVCore", "KVServer", "Logging", "MartletDataDirectory",
                "MartletDurableLog", "MartletHTTP1Server", "MartletHTTP2", "MartletProcessSupport",
                "MartletRaftCore",
                "MartletReplica", "MartletSecureTransport", "MartletServiceProcess",
                "MartletSocketTransport", "MartletTestSupport", "NIOCore", "NIOEmbedded",
                "NIOHTTP1", "NIOPosix",
            ]),
        tests(
            "Tests/Network/CertificatesTests",
            ["MartletByteCoding", "MartletCertificates", "MartletIPAddresses"]),
        tests(
            "Tests/Network/HTTP2Tests",
            [
                "EtcdWire", "MartletHTTP1Server", "MartletHTTP2", "MartletTestSupport", "NIOCore",
                "NIOEmbedded", "NIOHPACK", "NIOHTTP1", "NIOPosix",
            ]),
        tests(
            "Tests/Network/SocketTransportTests",
            ["MartletProcessSupport", "MartletSocketTransport", "NIOCore", "NIOPosix"]),
        tests(
            "Tests/Proof/FuzzingTests",
            [
                "EtcdBackup", "EtcdMessages", "EtcdWire", "KVClient", "KVCore", "KVDiscovery",
                "KVServer", "MartletAgentCore", "MartletByteCoding", "MartletCertificates",
                "MartletChanges", "MartletClientCommand", "MartletConfigDocuments",
                "MartletDurableLog",
                "MartletFuzzing", "MartletGoTemplate", "MartletHTTP2", "MartletRaftCore",
                "MartletReplica", "MartletTestSupport", "MartletValidation", "NIOCore", "NIOHPACK",
                "kvctl",
            ], exclude: ["Corpus"]),
        tests(
            "Tests/Proof/SimulationTests",
            [
                "EtcdMessages", "EtcdWire", "KVCore", "MartletBounds", "MartletDurableLog",
                "MartletRaftCore", "MartletReplica", "MartletSimulation", "MartletWatchdog",
                "SwiftProtobuf",
            ]),
        tests("Tests/RaftCoreTests", ["MartletRaftCore"], exclude: ["Scripts"]),
        tests("Tests/SmokeTests", ["KVServer", "MartletManualSupport", "kvctl"]),
        tests("Tests/Store/DurableLogTests", ["MartletDurableLog", "MartletTestSupport"]),
        tests(
            "Tests/Store/KVCoreTests",
            ["EtcdWire", "KVCore", "MartletByteCoding", "MartletTestSupport"]),
        tests(
            "Tests/Store/ReplicaTests",
            [
                "EtcdMessages", "EtcdWire", "KVCore", "MartletDurableLog", "MartletLocks",
                "MartletRaftCore", "MartletReplica", "MartletTestSupport",
            ]),
        tests(
            "Tests/Store/ValidationTests",
            ["MartletJSONCoding", "MartletTestSupport", "MartletValidation"],
            exclude: ["Cases", "Reference"]),
        tests(
            "Tests/Support/RegularExpressionsTests", ["MartletRegularExpressions"],
            exclude: ["Cases", "Reference"]),
        tests(
            "Tests/Support/ConfigDocumentsTests",
            ["MartletConfigDocuments", "MartletTestSupport", "MartletTextDecoding"]),
        tests("Tests/Support/SettingsTests", ["MartletSettings"]),
        tests(
            "Tests/Support/FileAccessTests",
            ["MartletFileAccess", "MartletProcessSupport", "MartletSettings"]),
        tests("Tests/Support/IPAddressesTests", ["MartletIPAddresses"]),
        tests("Tests/Support/TextDecodingTests", ["MartletTextDecoding"]),
        tests(
            "Tests/Support/YAMLParsingTests", ["MartletTestSupport", "MartletYAMLParsing"],
            exclude: ["Reference"]
        ),
        tests(
            "Tests/SystemTests",
            [
                "CMartletWebUI", "Configuration", "ConfigurationTesting", "EtcdMessages",
                "EtcdWire", "InMemoryLogging", "KVClient", "KVConfiguration", "KVCore",
                "KVDiscovery", "KVRollouts", "KVServer", "Logging", "MartletCertificates",
                "MartletClientGuide", "MartletDataDirectory", "MartletDurableLog", "MartletHTTP2",
                "MartletIPAddresses", "MartletManualSupport", "MartletProcessSupport",
                "MartletRaftCore", "MartletReplica", "MartletServiceProcess",
                "MartletSocketTransport", "MartletTestSupport", "NIOCore", "NIOHTTP1", "NIOPosix",
                "ProviderProbe", "ServiceLifecycle", "SwiftProtobuf", "greeter", "kvagent", "kvctl",
            ], exclude: ["Python", "Released"]),
        tests(
            "Tests/kvctlTests",
            [
                "ArgumentParser", "CMartletGuard", "EtcdMessages", "EtcdWire", "KVClient", "KVCore",
                "KVDiscovery", "KVRollouts", "MartletChanges", "MartletClientCommand",
                "MartletFileAccess", "MartletJSONCoding", "MartletLineDiff",
                "MartletRollingCore", "MartletSettings", "MartletTestSupport", "SwiftProtobuf",
                "kvctl",
            ], exclude: ["Waits/Transcripts", "Writes/Cases"]),
    ],
    swiftLanguageModes: [.v6]
)

// `Scripts/test.sh` builds only the test targets that it runs, and lists them with commas.
if let selected = Context.environment["MARTLET_TEST_TARGET"]?.split(separator: ",") {
    package.targets.removeAll { $0.isTest && !selected.contains($0.name[...]) }
}

/// The compiler options of a module in the release build of `Scripts/swiftpm.sh`, which the tests
/// share. Other builds, and packages that depend on this one, do not get them.
func scriptSettings(_ module: String) -> [SwiftSetting] {
    guard Context.environment["MARTLET_SCRIPT_BUILD"] != nil else { return [] }
    // Optimization triples the time to compile, and the speed of these modules does not matter.
    let unoptimized: Set<String> = [
        "KVConfiguration", "KVRollouts", "MartletChanges", "MartletClientCommand",
        "MartletClientGuide",
        "MartletManualSupport", "MartletProcessSupport", "ProviderProbe", "greeter", "kvagent",
        "kvctl",
    ]
    if unoptimized.contains(module) || module.hasSuffix("Tests") {
        return [.unsafeFlags(["-enable-testing", "-Onone"])]
    }
    return [.unsafeFlags(["-enable-testing"])]
}

func library(_ path: String, _ imports: [String] = [], exclude: [String] = []) -> Target {
    let name = libraryName(path)
    return .target(
        name: name, dependencies: imports.map(dependency), path: path, exclude: exclude,
        swiftSettings: scriptSettings(name))
}

func program(_ path: String, named name: String? = nil, _ imports: [String], exclude: [String] = [])
    -> Target
{
    .executableTarget(
        name: name ?? basename(path), dependencies: imports.map(dependency), path: path,
        exclude: exclude, swiftSettings: scriptSettings(name ?? basename(path)))
}

func tests(_ path: String, _ imports: [String], exclude: [String] = []) -> Target {
    .testTarget(
        name: basename(path), dependencies: imports.map(dependency), path: path, exclude: exclude,
        swiftSettings: scriptSettings(basename(path)))
}

/// A target that sees the libraries as another package does, with the strictest import rules.
func application(_ path: String, isProgram: Bool, _ imports: [String]) -> Target {
    let name = isProgram ? basename(path) : libraryName(path)
    let settings =
        scriptSettings(name) + [
            .enableUpcomingFeature("MemberImportVisibility"),
            .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
        ]
    return isProgram
        ? .executableTarget(
            name: name, dependencies: imports.map(dependency), path: path, packageAccess: false,
            swiftSettings: settings)
        : .target(
            name: name, dependencies: imports.map(dependency), path: path, packageAccess: false,
            swiftSettings: settings)
}

/// SwiftPM refuses an application that shares a module name with any of our targets, even one that
/// it does not use. So `Settings` is the module `MartletSettings`, and `CZlib` is `CMartletZlib`.
func libraryName(_ path: String) -> String {
    let directory = basename(path)
    // Released programs import some of these.
    if directory.hasPrefix("KV") || directory.hasPrefix("Etcd") { return directory }
    let isC = directory.hasPrefix("C") && directory.prefix(2).allSatisfy(\.isUppercase)
    return isC ? "CMartlet" + directory.dropFirst() : "Martlet" + directory
}

func basename(_ path: String) -> String { String(path.split(separator: "/").last!) }

func dependency(_ module: String) -> Target.Dependency {
    guard let external = externalModules.first(where: { $0.value.contains(module) }) else {
        return .target(name: module)
    }
    return .product(name: module, package: external.key)
}
