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
            name: "CLZ4", path: "Sources/Support/C/CLZ4", providers: [.apt(["liblz4-dev"])]),
        .systemLibrary(
            name: "CZlib", path: "Sources/Support/C/CZlib", providers: [.apt(["zlib1g-dev"])]),
        .systemLibrary(
            name: "CYAML", path: "Sources/Support/C/CYAML", providers: [.apt(["libyaml-dev"])]),
        .systemLibrary(
            name: "CCrypt", path: "Sources/Support/C/CCrypt", providers: [.apt(["libcrypt-dev"])]),
        .systemLibrary(name: "CEpoll", path: "Sources/Support/C/CEpoll"),
        .systemLibrary(name: "CPrefetch", path: "Sources/Support/C/CPrefetch"),
        .target(
            name: "CResolver", path: "Sources/Support/C/CResolver",
            linkerSettings: [.linkedLibrary("resolv")]),
        library("Sources/Support/C/CCRC32C"),
        library("Sources/Support/C/CAsyncIO"),
        library("Sources/Support/C/CGuard"),
        library("Sources/Support/C/CServiceProcess"),
        .target(
            name: "CJemalloc", path: "Sources/Support/C/CJemalloc",
            linkerSettings: [.linkedLibrary("jemalloc")]),
        library("Sources/Support/C/CPathValidation", ["NIOSSL"]),
        .target(
            name: "CRelease", path: "Sources/Support/C/CRelease",
            cSettings: [
                .define("MARTLET_COMMIT", to: "\"\(Context.environment["MARTLET_COMMIT"] ?? "")\"")
            ]),

        library("Sources/Support/Release", ["CRelease"]),
        library("Sources/Support/ClusterPrograms", ["KVServer", "kvctl"]),
        library("Sources/Support/Settings", ["TextDecoding"]),
        library("Sources/Support/ByteCoding"),
        library("Sources/Support/JSONCoding"),
        library("Sources/Support/YAMLParsing", ["CYAML", "JSONCoding", "TextDecoding"]),
        .target(
            name: "ConfigDocuments", dependencies: ["JSONCoding", "TextDecoding", "YAMLParsing"],
            path: "Sources/Support/ConfigDocuments",
            swiftSettings: scriptSettings("ConfigDocuments"),
            linkerSettings: [.linkedLibrary("iconv", .when(platforms: [.macOS]))]),
        library("Sources/Support/ServiceProcess", ["CServiceProcess", "JSONCoding", "Logging"]),
        library("Sources/Support/TextDecoding"),
        library("Sources/Support/RegularExpressions", ["TextDecoding"]),
        library("Sources/Support/PrefixMap"),
        library("Sources/Support/FileAccess", ["JSONCoding", "Settings"]),
        library("Sources/Support/IPAddresses"),
        library("Sources/Support/LineDiff"),

        library("Sources/Etcd/EtcdMessages", ["SwiftProtobuf"], exclude: ["proto"]),
        library("Sources/Etcd/EtcdWire", ["ByteCoding"]),
        library("Sources/Etcd/EtcdJSON", ["EtcdWire", "JSONCoding"], exclude: ["additions.proto"]),
        library("Sources/Etcd/EtcdBackup", ["ByteCoding", "DurableLog", "EtcdWire", "KVCore"]),

        library("Sources/Store/Bounds"),
        library(
            "Sources/Store/Validation",
            [
                "ConfigDocuments", "IPAddresses", "JSONCoding", "PrefixMap", "RegularExpressions",
                "Settings", "TextDecoding", "YAMLParsing",
            ]),
        library("Sources/RaftCore", ["Bounds"]),
        library(
            "Sources/Store/KVCore",
            ["Bounds", "ByteCoding", "CPrefetch", "EtcdWire", "JSONCoding", "PrefixMap"]),
        library("Sources/Store/DurableLog", ["Bounds", "ByteCoding", "CCRC32C", "CLZ4"]),
        library("Sources/Store/DataDirectory", ["CAsyncIO", "DurableLog"]),
        library(
            "Sources/Store/Replica",
            ["Bounds", "ByteCoding", "DurableLog", "EtcdWire", "KVCore", "RaftCore"]),
        library("Sources/Store/Locks", ["EtcdWire", "Replica"]),

        library(
            "Sources/Network/SocketTransport", ["CEpoll", "HeapModule", "IPAddresses", "NIOCore"]),
        library(
            "Sources/Network/HTTP1Client",
            ["IPAddresses", "NIOCore", "NIOHTTP1", "NIOPosix", "TextDecoding"]),
        library(
            "Sources/Network/HTTP2",
            ["CZlib", "EtcdWire", "NIOCore", "NIOHPACK", "NIOHTTP1", "TextDecoding"]),
        library(
            "Sources/Network/Certificates",
            ["ByteCoding", "Crypto", "IPAddresses", "JSONCoding", "SwiftASN1", "X509"]),
        library(
            "Sources/Network/SecureTransport",
            [
                "ByteCoding", "CPathValidation", "Certificates", "FileAccess", "IPAddresses",
                "NIOCore", "NIOSSL", "NIOTLS",
            ]),

        .target(name: "CWebUI", path: "Sources/WebUI", exclude: ["Files"]),
        program(
            "Sources/KVServer",
            [
                "ByteCoding", "CAsyncIO", "CCrypt", "CJemalloc", "CResolver", "CWebUI", "CZlib",
                "Certificates", "Crypto", "CryptoExtras", "DataDirectory", "DurableLog",
                "EtcdBackup", "EtcdJSON", "EtcdWire", "FileAccess", "HTTP1Client", "HTTP2",
                "IPAddresses",
                "JSONCoding", "KVCore", "Locks", "Logging", "NIOCore", "NIOHTTP1", "NIOPosix",
                "NIOWebSocket", "PrefixMap", "RaftCore", "Release", "Replica", "SecureTransport",
                "ServiceProcess", "Settings", "SocketTransport", "TextDecoding", "Validation",
                "YAMLParsing",
            ]),

        library(
            "Sources/Client/KVClient",
            [
                "Crypto", "EtcdMessages", "EtcdWire", "HTTP2", "IPAddresses", "Logging", "NIOCore",
                "NIOPosix", "SecureTransport", "ServiceLifecycle", "Settings", "SwiftProtobuf",
            ]),
        library(
            "Sources/Client/KVConfiguration",
            [
                "ConfigDocuments", "Configuration", "FileAccess", "JSONCoding", "KVClient",
                "KVRollouts", "Logging", "ServiceLifecycle", "TextDecoding", "YAMLParsing",
            ]),
        library(
            "Sources/Client/KVDiscovery",
            [
                "FileAccess", "HashTreeCollections", "IPAddresses", "JSONCoding", "KVClient",
                "Logging", "ServiceLifecycle", "Settings", "TextDecoding",
            ]),
        library("Sources/Client/ConsulRecords", ["JSONCoding", "KVClient", "TextDecoding"]),
        library(
            "Sources/Client/KVRollouts", ["EtcdWire", "JSONCoding", "KVClient", "TextDecoding"]),
        library("Sources/Client/RollingCore"),
        library(
            "Sources/Client/ClientCommand",
            ["ArgumentParser", "FileAccess", "KVClient", "NIOPosix", "Settings", "TextDecoding"]),
        program(
            "Sources/kvctl",
            [
                "ArgumentParser", "ByteCoding", "CGuard", "CServiceProcess", "ClientCommand",
                "ConfigDocuments", "ConsulRecords",
                "Crypto", "DataDirectory", "DurableLog", "EtcdBackup", "EtcdMessages", "EtcdWire",
                "FileAccess", "HTTP1Client", "IPAddresses", "JSONCoding", "KVClient", "KVCore",
                "KVDiscovery", "KVRollouts",
                "LineDiff", "NIOCore", "NIOPosix", "Release", "Replica", "RollingCore",
                "SecureTransport", "ServiceProcess",
                "Settings", "SocketTransport", "TextDecoding", "Validation",
            ]),

        library("Sources/Agent/GoTemplate", ["TextDecoding"]),
        library(
            "Sources/Agent/TemplateFunctions",
            [
                "CYAML", "Crypto", "GoTemplate", "IPAddresses", "JSONCoding", "RegularExpressions",
                "Settings", "TextDecoding", "YAMLParsing",
            ]),
        library(
            "Sources/Agent/AgentCore",
            [
                "ConfigDocuments", "ConsulRecords", "Crypto", "EtcdMessages", "EtcdWire",
                "FileAccess", "GoTemplate", "HTTP1Client", "HTTP2", "HashTreeCollections",
                "IPAddresses", "JSONCoding", "KVClient", "KVDiscovery", "KVRollouts", "Logging",
                "NIOCore", "NIOHTTP1", "NIOPosix", "SecureTransport", "Settings",
                "SocketTransport", "Subprocess", "SystemPackage", "TemplateFunctions",
                "TextDecoding", "YAMLParsing",
            ]),
        program(
            "Sources/kvagent",
            [
                "AgentCore", "ArgumentParser", "ClientCommand", "FileAccess", "HTTP1Client",
                "IPAddresses", "KVClient", "KVDiscovery", "KVRollouts", "LineDiff", "Logging",
                "NIOCore", "NIOPosix", "Release", "ServiceProcess", "Settings",
            ]),

        library(
            "Sources/Proof/Simulation",
            [
                "ByteCoding", "DurableLog", "EtcdMessages", "EtcdWire", "KVCore", "Locks",
                "RaftCore", "Replica", "SwiftProtobuf",
            ]),
        library("Sources/Proof/FleetSimulation", ["RollingCore", "TestSupport"]),
        library("Sources/Proof/Watchdog"),
        program(
            "Sources/Proof/kvsim",
            ["ArgumentParser", "Bounds", "FleetSimulation", "Simulation", "Watchdog"]),
        library(
            "Sources/Proof/Fuzzing",
            [
                "ByteCoding", "Certificates", "DurableLog", "EtcdBackup", "EtcdJSON",
                "EtcdMessages", "EtcdWire", "HTTP2", "JSONCoding", "KVCore", "NIOCore", "NIOHPACK",
                "RaftCore", "Replica", "SwiftProtobuf", "TestSupport", "Validation",
            ]),
        program("Sources/Proof/kvfuzz", ["ArgumentParser", "Fuzzing", "Watchdog"]),

        program(
            "Benchmarks/Load", named: "kvload",
            [
                "ArgumentParser", "EtcdMessages", "EtcdWire", "HTTP2", "NIOCore", "NIOPosix",
                "SecureTransport", "SwiftProtobuf",
            ]),
        library("Benchmarks/CAllocations"),
        program(
            "Benchmarks/Micro", named: "kvmicro",
            [
                "ArgumentParser", "CAllocations", "DurableLog", "EtcdWire", "HTTP2", "KVCore",
                "NIOCore", "RaftCore", "Replica", "TestSupport",
            ], exclude: ["thresholds.txt"]),

        application(
            "Examples/greeter", isProgram: true,
            [
                "Configuration", "KVClient", "KVConfiguration", "KVDiscovery", "KVRollouts",
                "Logging", "NIOCore", "NIOPosix", "ServiceLifecycle", "UnixSignals",
            ]),
        application(
            "Tests/ClientGuide", isProgram: false,
            ["Configuration", "KVClient", "KVConfiguration", "KVDiscovery", "ServiceLifecycle"]),

        library("Tests/TestSupport", ["DurableLog"]),
        library("Tests/CTestProcess"),
        library("Tests/ProcessSupport", ["CTestProcess", "TestSupport"]),
        library("Tests/ManualSupport", ["ProcessSupport", "TestSupport"], exclude: ["Scenarios"]),

        tests(
            "Tests/Agent/AgentCoreTests",
            [
                "AgentCore", "ConfigDocuments", "ConsulRecords", "KVClient", "KVDiscovery",
                "LineDiff", "Logging",
                "NIOCore", "NIOHTTP1", "NIOPosix", "ProcessSupport", "TestSupport", "TextDecoding",
            ]),
        tests(
            "Tests/Agent/GoTemplateTests", ["GoTemplate", "TestSupport"],
            exclude: ["Cases", "Reference"]),
        tests(
            "Tests/Agent/TemplateFunctionsTests",
            ["GoTemplate", "TemplateFunctions", "TestSupport"], exclude: ["Cases", "Samples"]),
        tests(
            "Tests/Client/DeprecatedNamesTests",
            ["KVClient", "KVConfiguration", "KVDiscovery", "KVRollouts"]),
        tests(
            "Tests/Client/KVClientTests",
            [
                "Crypto", "EtcdMessages", "EtcdWire", "HTTP2", "KVClient", "NIOCore", "NIOPosix",
                "ProcessSupport", "TestSupport",
            ]),
        tests(
            "Tests/Client/KVConfigurationTests",
            [
                "ConfigDocuments", "Configuration", "FileAccess", "KVClient", "KVConfiguration",
                "KVRollouts",
            ]),
        tests("Tests/Client/KVDiscoveryTests", ["JSONCoding", "KVClient", "KVDiscovery"]),
        tests("Tests/Client/KVRolloutsTests", ["KVClient", "KVRollouts"]),
        tests("Tests/Client/RollingCoreTests", ["FleetSimulation", "RollingCore", "TestSupport"]),
        tests(
            "Tests/Etcd/EtcdBackupTests",
            ["EtcdBackup", "EtcdWire", "KVCore", "ProcessSupport", "TestSupport"],
            exclude: ["Samples.tar.xz"]),
        tests(
            "Tests/Etcd/EtcdJSONTests",
            [
                "EtcdJSON", "EtcdMessages", "EtcdWire", "JSONCoding", "ProcessSupport",
                "SwiftProtobuf", "TestSupport",
            ]),
        tests(
            "Tests/Etcd/EtcdWireTests",
            ["EtcdMessages", "EtcdWire", "SwiftProtobuf", "TestSupport"]),
        tests(
            "Tests/KVServerTests",
            [
                "DataDirectory", "DurableLog", "EtcdMessages", "EtcdWire", "HTTP2", "KVCore",
                "KVServer", "Logging", "NIOCore", "NIOEmbedded", "NIOHTTP1", "NIOPosix",
                "ProcessSupport", "RaftCore", "Replica", "SecureTransport", "ServiceProcess",
                "SocketTransport", "TestSupport",
            ]),
        tests("Tests/Network/CertificatesTests", ["ByteCoding", "Certificates", "IPAddresses"]),
        tests(
            "Tests/Network/HTTP2Tests",
            [
                "EtcdWire", "HTTP2", "NIOCore", "NIOEmbedded", "NIOHPACK", "NIOHTTP1", "NIOPosix",
                "TestSupport",
            ]),
        tests(
            "Tests/Network/SocketTransportTests",
            ["NIOCore", "NIOPosix", "ProcessSupport", "SocketTransport"]),
        tests(
            "Tests/Proof/FuzzingTests",
            [
                "AgentCore", "ByteCoding", "Certificates", "ClientCommand", "ConfigDocuments",
                "DurableLog",
                "EtcdBackup", "EtcdMessages", "EtcdWire", "Fuzzing", "GoTemplate", "HTTP2",
                "KVClient", "KVCore", "KVDiscovery", "KVServer", "NIOCore", "NIOHPACK", "RaftCore",
                "Replica", "TestSupport", "Validation", "kvctl",
            ], exclude: ["Corpus"]),
        tests(
            "Tests/Proof/SimulationTests",
            [
                "Bounds", "DurableLog", "EtcdMessages", "EtcdWire", "KVCore", "RaftCore", "Replica",
                "Simulation", "SwiftProtobuf", "Watchdog",
            ]),
        tests("Tests/RaftCoreTests", ["RaftCore"], exclude: ["Scripts"]),
        tests("Tests/SmokeTests", ["KVServer", "ManualSupport", "kvctl"]),
        tests("Tests/Store/DurableLogTests", ["DurableLog", "TestSupport"]),
        tests("Tests/Store/KVCoreTests", ["ByteCoding", "EtcdWire", "KVCore", "TestSupport"]),
        tests(
            "Tests/Store/ReplicaTests",
            [
                "DurableLog", "EtcdMessages", "EtcdWire", "KVCore", "Locks", "RaftCore", "Replica",
                "TestSupport",
            ]),
        tests(
            "Tests/Store/ValidationTests", ["JSONCoding", "TestSupport", "Validation"],
            exclude: ["Cases", "Reference"]),
        tests(
            "Tests/Support/RegularExpressionsTests", ["RegularExpressions"],
            exclude: ["Cases", "Reference"]),
        tests("Tests/Support/ConfigDocumentsTests", ["ConfigDocuments", "TestSupport"]),
        tests("Tests/Support/SettingsTests", ["Settings"]),
        tests("Tests/Support/FileAccessTests", ["FileAccess", "ProcessSupport", "Settings"]),
        tests("Tests/Support/IPAddressesTests", ["IPAddresses"]),
        tests("Tests/Support/TextDecodingTests", ["TextDecoding"]),
        tests(
            "Tests/Support/YAMLParsingTests", ["TestSupport", "YAMLParsing"], exclude: ["Reference"]
        ),
        tests(
            "Tests/SystemTests",
            [
                "CWebUI", "Certificates", "ClientGuide", "Configuration", "ConfigurationTesting",
                "DataDirectory",
                "DurableLog", "EtcdMessages", "EtcdWire", "HTTP2", "IPAddresses", "InMemoryLogging",
                "KVClient", "KVConfiguration", "KVCore", "KVDiscovery", "KVRollouts", "KVServer",
                "Logging", "ManualSupport", "NIOCore", "NIOHTTP1", "NIOPosix", "ProcessSupport",
                "RaftCore", "Replica", "ServiceLifecycle", "ServiceProcess", "SocketTransport",
                "SwiftProtobuf", "TestSupport", "greeter", "kvagent", "kvctl",
            ], exclude: ["Python", "Released"]),
        tests(
            "Tests/kvctlTests",
            [
                "ArgumentParser", "CGuard", "ClientCommand", "EtcdWire", "FileAccess", "JSONCoding",
                "KVClient", "LineDiff", "Settings", "TestSupport", "kvctl",
            ]),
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
        "ClientCommand", "ClientGuide", "KVConfiguration", "KVRollouts", "ManualSupport",
        "ProcessSupport", "greeter", "kvagent", "kvctl",
    ]
    if unoptimized.contains(module) || module.hasSuffix("Tests") {
        return [.unsafeFlags(["-enable-testing", "-Onone"])]
    }
    return [.unsafeFlags(["-enable-testing"])]
}

func library(_ path: String, _ imports: [String] = [], exclude: [String] = []) -> Target {
    .target(
        name: basename(path), dependencies: imports.map(dependency), path: path, exclude: exclude,
        swiftSettings: scriptSettings(basename(path)))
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
    let name = basename(path)
    let settings = scriptSettings(name) + [.enableUpcomingFeature("MemberImportVisibility")]
    return isProgram
        ? .executableTarget(
            name: name, dependencies: imports.map(dependency), path: path, packageAccess: false,
            swiftSettings: settings)
        : .target(
            name: name, dependencies: imports.map(dependency), path: path, packageAccess: false,
            swiftSettings: settings)
}

func basename(_ path: String) -> String { String(path.split(separator: "/").last!) }

func dependency(_ module: String) -> Target.Dependency {
    guard let external = externalModules.first(where: { $0.value.contains(module) }) else {
        return .target(name: module)
    }
    return .product(name: module, package: external.key)
}
