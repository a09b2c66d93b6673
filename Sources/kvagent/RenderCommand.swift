import ArgumentParser
import KVDiscovery
import KVRollouts
import MartletAgentCore
import MartletClientCommand

/// `kvagent render`.
struct RenderCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "render", abstract: "Render a template to stdout without changing any file.")

    @Argument(help: "The template file, in consul-template syntax unless --dialect is given.")
    var file: String

    @Option(help: "Template dialect: consul-template or confd.")
    var dialect: String?

    @Option(help: ArgumentHelp("Prefix to prepend to the template's keys.", valueName: "prefix"))
    var prefix = ""

    @Option(help: ArgumentHelp("Key prefix of service instances.", valueName: "prefix"))
    var instances = "/services/"

    @Option(help: ArgumentHelp("Datacenter name that the template sees.", valueName: "name"))
    var datacenter = "dc1"

    @Option(help: "How long to wait for missing data.")
    var wait = DurationArgument(.seconds(5))

    @OptionGroup var connection: ConnectionOptions

    func run() async throws {
        let client = try connection.makeClient(program: "kvagent")
        let template = try TemplateDefinition(file: file, dialect: dialect, prefix: prefix)
        var machine = ServiceDefinition.Machine(
            node: HostName.current, address: AdvertisedAddress.guess(toward: client.endpoints))
        machine.datacenter = datacenter.lowercased()
        let trial = OneShotRenderer(client, InstanceKeys(prefix: instances), on: machine)
        do {
            let contents = try await trial.render(template, until: .now + wait.duration)
            try FileIO.writeAll(contents, to: 1, name: "stdout")
        } catch let failure as OneShotRenderer.Failure {
            throw CommandFailure(failure.description)
        }
        await client.shutdown()
    }
}
