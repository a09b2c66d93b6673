import ArgumentParser
import FoundationEssentials
import KVClient
import KVDiscovery
import MartletChanges
import MartletClientCommand

/// `kvctl service …`.
struct ServiceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "service",
        abstract: "List services, drain instances and change their weights.",
        discussion: """
            A drain or a weight is an override: it stays in effect when the instance registers \
            again, until you remove it.

              kvctl service show web
              kvctl service drain web web-1 -m "kernel update"
              kvctl service resume web web-1
              kvctl service drain --node host7 -m reboot
              kvctl service weight web web-2 10
            """,
        subcommands: [List.self, Show.self, Drain.self, Resume.self, Weight.self])

    /// The flags of all subcommands.
    struct Options: ParsableArguments {
        @Option(help: ArgumentHelp("Key prefix of service instances.", valueName: "prefix"))
        var instances: String = "/services/"

        @OptionGroup var globals: GlobalOptions

        var keys: InstanceKeys { InstanceKeys(prefix: instances) }

        /// A command line that addresses the same cluster and prefix.
        func suggestion(_ words: String...) -> String {
            let prefix: [String] = keys == InstanceKeys() ? [] : ["--instances", instances]
            return globals.connection.suggestion(
                (["kvctl", "service"] + words + prefix).map(\.shellQuoted).joined(separator: " "))
        }
    }

    /// The instance that a subcommand changes.
    struct Target: ParsableArguments {
        static let emptyText: String = "the service name and the instance ID must not be empty"

        @Argument(help: "The service name.")
        var service: String

        @Argument(help: "The instance ID, as printed by `kvctl service show`.")
        var id: String

        func validate() throws {
            if service.isEmpty || id.isEmpty { throw ValidationError(Self.emptyText) }
        }
    }

    /// One instance, or all of a node.
    struct Selection: ParsableArguments {
        @Argument(help: "The service name.")
        var service: String?

        @Argument(help: "The instance ID, as printed by `kvctl service show`.")
        var id: String?

        @Option(help: ArgumentHelp("Select all instances of this node instead.", valueName: "name"))
        var node: String?

        func validate() throws {
            let isComplete: Bool = node == nil ? id != nil : service == nil
            guard isComplete else {
                throw ValidationError("pass either a service name and an instance ID, or --node")
            }
            if node == "" { throw ValidationError("--node must not be empty") }
            if service == "" || id == "" { throw ValidationError(Target.emptyText) }
        }

        func changes(force: Bool, _ reason: ReasonOption, _ options: Options) async throws
            -> [OverrideChange]
        {
            if let node { return try await OverrideChange.node(node, reason, options) }
            guard let service, let id else { preconditionFailure("validated") }
            return [try await .instance(id, of: service, force: force, reason, options)]
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the services, with the number of instances in each state.")

        @OptionGroup var options: Options

        func run() async throws {
            let catalog = try await ServiceCatalog(options.globals.makeClient(), options)
            catalog.reportFaults()
            let services: [ServiceCatalog.Service] = catalog.services
            Output.write(options.globals.printer.services(services))
            if services.isEmpty, options.globals.writeOut != .json {
                Output.note("kvctl: no service is registered under \(options.keys.prefix)")
            }
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Show a service's instances, overrides and failing checks.")

        @Argument(help: "The service name.")
        var service: String

        @OptionGroup var options: Options

        func run() async throws {
            let catalog = try await ServiceCatalog(options.globals.makeClient(), options)
            catalog.reportFaults()
            Output.write(options.globals.printer.service(try catalog.service(named: service)))
        }
    }

    struct Drain: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "drain", abstract: "Take an instance out of service until it is resumed.",
            discussion: "The instance stays registered, and its health checks keep running.")

        @OptionGroup var selection: Selection

        @Flag(help: "Drain the instance even if it is not registered yet.")
        var force: Bool = false

        @OptionGroup var reason: ReasonOption

        @OptionGroup var options: Options

        func validate() throws {
            if force, selection.node != nil {
                throw ValidationError("--force needs a service name and an instance ID, not --node")
            }
        }

        func run() async throws {
            let changes: [OverrideChange] = try await selection.changes(
                force: force, reason, options)
            for change in changes {
                // A colleague may have drained it for a reason that outlasts the reboot.
                let earlier: String? = selection.node == nil ? nil : change.drainReason
                try await change.write(.drain, earlier ?? reason.text, done: "drained")
                if selection.node == nil { change.noteMatches() }
                if let earlier {
                    let text: String = options.globals.printer.cell(Data(earlier.utf8))
                    Output.note(
                        "kvctl: it was drained already, and keeps its reason \"\(text)\"; "
                            + "resume --node will resume it too")
                }
                if change.isLastInService(with: changes) {
                    Output.note(
                        "kvctl: \(change.service) has no instance in service now; to undo this: "
                            + options.suggestion("resume", change.service, change.id))
                }
            }
        }
    }

    struct Resume: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resume", abstract: "Return a drained instance to service.")

        @OptionGroup var selection: Selection

        @OptionGroup var reason: ReasonOption

        @OptionGroup var options: Options

        func run() async throws {
            for change in try await selection.changes(force: false, reason, options) {
                try await resume(change)
            }
        }

        private func resume(_ change: OverrideChange) async throws {
            let wasDrained: Bool = change.wasDrained
            try await change.write(.drain, nil, done: wasDrained ? "resumed" : "was not drained")
            // An instance that has its drain from another ID does not show its own status.
            let instance: ServiceInstance? = change.instances.first {
                !wasDrained || $0.override.drainReason != nil
            }
            switch instance?.withoutOverride.status {
            case .maintenance:
                Output.note(
                    "kvctl: the instance stays out of service because its registration is in "
                        + "maintenance mode; disable that on its node")
            case .critical:
                Output.note("kvctl: the instance stays out of service while it is critical")
            case .passing, .warning, nil: break
            }
        }
    }

    struct Weight: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "weight", abstract: "Override an instance's load-balancing weight.",
            discussion: "The weight also caps the registered weight for the warning state.")

        @OptionGroup var target: Target

        @Argument(help: "The weight, from 0 to \(InstanceOverride.maxWeight).")
        var weight: Int?

        @Flag(help: "Remove the override and use the registered weight.")
        var reset: Bool = false

        @Flag(help: "Set the weight even if the instance is not registered yet.")
        var force: Bool = false

        @OptionGroup var reason: ReasonOption

        @OptionGroup var options: Options

        func validate() throws {
            guard (weight == nil) == reset else {
                throw ValidationError("pass either a weight or --reset")
            }
            guard (0...InstanceOverride.maxWeight).contains(weight ?? 0) else {
                throw ValidationError("the weight must be from 0 to \(InstanceOverride.maxWeight)")
            }
        }

        func run() async throws {
            let change = try await OverrideChange.instance(
                target.id, of: target.service, force: force, reason, options)
            try await change.write(
                .weight, weight.map { "\($0)" },
                done: weight.map { "has weight \($0)" } ?? "has its registered weight")
        }
    }
}
