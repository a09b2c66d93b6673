import ArgumentParser
import Glibc
import KVClient
import MartletCertificates
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// `kvctl tls …`.
struct TLSCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tls", abstract: "Create a CA, and certificates for members and clients.",
        discussion: """
            These commands contact no server. Keys are ECDSA P-256, with mode 0600. To renew a \
            certificate, repeat its command with --overwrite. See docs/guides/security.md.
            """,
        subcommands: [CA.self, Member.self, Client.self])

    private static let maxDays: Int = 36_500
    private static let secondsPerDay: Int64 = 86_400

    /// From now until so many days later, in seconds since 1970.
    private static func validity(days: Int) throws(CommandFailure) -> (now: Int64, end: Int64) {
        guard (1...maxDays).contains(days) else {
            throw .usage("--days must be from 1 to \(maxDays)")
        }
        let now = Int64(time(nil))
        return (now, now + Int64(days) * secondsPerDay)
    }

    /// The subdirectory of a member or a client.
    private struct Bundle {
        let directory: CertificateDirectory
        let subdirectory: [String]
        /// The name of the certificate and the key, without an extension.
        let stem: String

        var certificate: String { stem + ".pem" }
        var key: String { stem + ".key" }
        var path: String { directory.path(subdirectory) }
        var names: CertificateNames { directory.names(ofCertificate: subdirectory + [certificate]) }

        /// It leaves out the profile, because that of a machine may have a newer login.
        func renewalAdvice(on machine: String) -> String {
            "Copy \(certificate), \(key) and \(CertificateDirectory.caCertificate) over the old ones on \(machine)."
        }

        /// Returns the files and the certificate's expiry. It writes nothing.
        func issue(to holder: CertificateAuthority.Holder, days: Int) throws -> (
            files: [CertificateDirectory.File], notAfter: Int64
        ) {
            let (now, end) = try TLSCommand.validity(days: days)
            let authority: CertificateAuthority = try directory.authority()
            try directory.checkOverwrite(
                of: [certificate, key, CertificateDirectory.caCertificate], in: subdirectory)
            let expiry: String = CalendarTime(seconds: authority.notAfter).text
            let renewal: String = "renew it with: \(directory.caCommand) --overwrite"
            guard authority.notAfter > now else {
                throw CommandFailure("the CA expired on \(expiry); \(renewal)")
            }
            if authority.notAfter < end {
                Output.printError("warning: the certificate expires early, with its CA; \(renewal)")
            }
            let issued = try authority.issue(to: holder, now: now, notAfter: end)
            let files: [CertificateDirectory.File] = [
                .init(
                    name: CertificateDirectory.caCertificate,
                    content: try authority.certificatesPEM()),
                .init(name: key, content: issued.key, isPrivate: true),
                .init(name: certificate, content: issued.certificate),
            ]
            return (files, issued.notAfter)
        }
    }

    struct CA: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ca", abstract: "Create a certificate authority (CA).",
            discussion: """
                Writes ca.pem and ca.key. Whoever has ca.key can join the cluster as a member, so \
                keep it off the members and clients. --overwrite keeps the key, so the \
                certificates that it has signed stay valid. For a new key, use another --dir.
                """)

        @Option(help: "The validity in days.")
        var days: Int = 3_650

        @OptionGroup var directory: CertificateDirectory
        @OptionGroup var globals: GlobalOptions

        func run() throws {
            let (now, end) = try TLSCommand.validity(days: days)
            let certificate: String = CertificateDirectory.caCertificate
            let key: String = CertificateDirectory.caKey
            try directory.checkOverwrite(of: [certificate, key], in: [])
            var authority: CertificateAuthority
            var files: [CertificateDirectory.File] = []
            let advice: [String]
            if directory.hasAuthority {
                authority = try directory.authority()
                guard authority.isSelfSigned else {
                    throw CommandFailure(
                        "\(directory.path([certificate])) is an intermediate CA; ask its issuer to renew it"
                    )
                }
                try authority.renew(now: now, notAfter: end)
                advice = [
                    "The key is unchanged. Replace \(certificate) on all members and clients."
                ]
            } else {
                authority = try CertificateAuthority(now: now, notAfter: end)
                files.append(.init(name: key, content: try authority.keyPEM(), isPrivate: true))
                advice = [
                    "Browsers and other clients must trust \(directory.path([certificate])).",
                    "Keep \(directory.path([key])) secret. Next, for each member:",
                    "  kvctl tls member NAME HOST... --dir=\(directory.root.shellQuoted)",
                ]
            }
            files.append(.init(name: certificate, content: try authority.certificatesPEM()))
            try directory.write(files, to: [])
            Output.write(
                globals.printer.certificate(
                    of: "the CA", in: directory.root, notAfter: end, advice: advice))
        }
    }

    struct Member: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "member",
            abstract: "Create a member's certificate, for its clients and peers.",
            discussion: """
                Writes member.pem, member.key and a copy of ca.pem to members/NAME in --dir, and \
                prints the member's settings. The common name is always \
                \(CertificateAuthority.memberCommonName), which members then require of their peers.

                A renewal keeps the certificate's hosts, and adds those that are given. To drop one, \
                delete members/NAME first.
                """)

        private static let installedDirectory: String = "/etc/martlet/tls"

        @Argument(help: "The member's name.")
        var name: String

        @Argument(
            help: ArgumentHelp(
                "Each host name and IP address that clients or peers connect to, or that the "
                    + "member connects from.", valueName: "host"))
        var hosts: [String] = []

        @Option(help: "The validity in days.")
        var days: Int = 365

        @OptionGroup var directory: CertificateDirectory
        @OptionGroup var globals: GlobalOptions

        func run() throws {
            try CertificateText.checkName(name)
            for host in hosts { try CertificateText.checkHost(host) }
            let bundle = Bundle(
                directory: directory, subdirectory: ["members", name], stem: "member")
            let previous: CertificateNames = bundle.names
            let hosts: [String] =
                previous.hosts + previous.addresses.map(\.text)
                + hosts.filter { !previous.contains($0) }
            guard !hosts.isEmpty else {
                throw CommandFailure.usage(
                    "\(bundle.path) has no certificate to take the hosts from; list the member's addresses and host names"
                )
            }
            let (files, notAfter) = try bundle.issue(
                to: .member(name: name, hosts: hosts), days: days)
            try directory.write(files, to: bundle.subdirectory)
            let installed: String = Self.installedDirectory
            let certificate: String = "\(installed)/\(bundle.certificate)"
            let key: String = "\(installed)/\(bundle.key)"
            Output.write(
                globals.printer.certificate(
                    of: "\(name) (\(hosts.joined(separator: ", ")))", in: bundle.path,
                    notAfter: notAfter,
                    advice: directory.overwrite
                        ? [bundle.renewalAdvice(on: "the member")]
                        : [
                            "Copy its files to \(installed) on the member, owned by the user martlet.",
                            "In its martlet.yaml, use https:// URLs and these settings:",
                        ],
                    settings: directory.overwrite
                        ? []
                        : [
                            ("cert-file", certificate), ("key-file", key),
                            ("peer-cert-file", certificate), ("peer-key-file", key),
                            (
                                "peer-trusted-ca-file",
                                "\(installed)/\(CertificateDirectory.caCertificate)"
                            ),
                        ]))
        }
    }

    struct Client: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "client",
            abstract: "Create a user's client certificate and connection profile.",
            discussion: """
                Writes client.pem, client.key, a copy of ca.pem and the connection profile \
                default.conf to clients/USER in --dir. The profile lists --endpoints. Select it \
                with --profile, or copy the four files to ~/.config/martlet.

                Members with client-cert-auth take the user from the certificate. For all others, \
                add --with-password. To create the user itself, run `kvctl user add`.

                A renewal keeps the profile, except for what --endpoints or a password replaces.
                """)

        private static let profile: String = "default.conf"

        @Argument(help: ArgumentHelp("The user's name.", valueName: "user"))
        var name: String

        @Flag(help: "Log in with a password: prompt for it, or take --password, and save it.")
        var withPassword: Bool = false

        @Option(help: "The validity in days.")
        var days: Int = 365

        @OptionGroup var directory: CertificateDirectory
        @OptionGroup var globals: GlobalOptions

        func run() throws {
            try CertificateText.checkUser(name)
            let bundle = Bundle(
                directory: directory, subdirectory: ["clients", name], stem: "client")
            let location: [String] = bundle.subdirectory + [Self.profile]
            let profile: String = directory.path(location)
            let isRenewal: Bool = directory.overwrite && directory.exists(location)
            let previous: Profile? = isRenewal ? try Profile.load(profile) : nil
            var settings: [(flag: String, value: String)] = []
            if previous?["endpoints"] == nil || !globals.connection.endpoints.isEmpty {
                settings.append(("endpoints", try endpoints()))
            }
            let paths: [(flag: String, value: String)] = [
                ("cacert", CertificateDirectory.caCertificate), ("cert", bundle.certificate),
                ("key", bundle.key),
            ]
            settings += paths.filter { previous?[$0.flag] == nil }
            let (files, notAfter) = try bundle.issue(to: .client(user: name), days: days)
            if !directory.overwrite {
                try directory.checkOverwrite(of: [Self.profile], in: bundle.subdirectory)
            }
            let password: String? = try password()
            // A profile removes one pair of single quotes, and has no escapes.
            if let password { settings += [("user", "'\(name)'"), ("password", "'\(password)'")] }
            var lines: [String] = previous?.source(without: settings.map(\.flag)) ?? []
            lines += settings.map { "\($0.flag): \($0.value)" }
            let content: [UInt8] = lines.flatMap { ($0 + "\n").rawBytes }
            let file = CertificateDirectory.File(
                name: Self.profile, content: content, isPrivate: true)
            try directory.write(files + [file], to: bundle.subdirectory)
            let login: String =
                password != nil || previous?.holdsPassword == true
                ? "The profile logs in with the password."
                : "The profile has no password: only members with client-cert-auth learn its user."
            var advice: [String] = [
                login, "Copy its files to ~/.config/martlet of that user, or try it with:",
                "  kvctl --profile=\(profile.shellQuoted) endpoint health",
            ]
            if isRenewal {
                let changed: String = Words.list(settings.map(\.flag))
                advice =
                    [bundle.renewalAdvice(on: "the user's machines")]
                    + (settings.isEmpty ? [] : ["In their profiles, set the new \(changed) too."])
            }
            Output.write(
                globals.printer.certificate(
                    of: name, in: bundle.path, notAfter: notAfter, advice: advice,
                    additions: [("profile", .string(profile))]))
        }

        /// The default endpoint is refused, because a profile is meant for other machines.
        private func endpoints() throws -> String {
            let defaults: EnvironmentDefaults = try globals.connection.environmentDefaults()
            guard !globals.connection.endpoints.isEmpty || defaults["endpoints"] != nil else {
                throw CommandFailure.usage(
                    "the profile needs the members' URLs; add --endpoints https://HOST:2379,…")
            }
            let endpoints: [Endpoint] = try globals.connection.endpointList(defaults)
            if let plain = endpoints.first(where: { $0.isSecure == false }) {
                throw CommandFailure.usage(
                    "\(plain) does not use TLS; pass --endpoints with https:// URLs")
            }
            return endpoints.map(\.description).joined(separator: ",")
        }

        /// Beside `--user` or its variable, `--password` is that user's.
        private func checkOwnerOfPassword() throws(CommandFailure) {
            let variable: EnvironmentDefaults.Setting? =
                EnvironmentDefaults(environment: EnvironmentDefaults.environment)["user"]
            let flag: String? = globals.connection.login.user
            guard let owner = flag ?? variable?.text, !owner.isEmpty, owner != name else { return }
            let source: String = (flag == nil ? variable?.source : nil) ?? "--user"
            throw .usage(
                "--password belongs to the user in \(source), and would be saved in the profile of "
                    + "\(name); this command needs no login, so remove \(source), and give the "
                    + "password of \(name)")
        }

        private func password() throws(CommandFailure) -> String? {
            var given: String? = globals.connection.login.password
            if given != nil { try checkOwnerOfPassword() }
            if given == nil, withPassword {
                do { given = try PasswordPrompt.ask("Password of \(name): ") } catch {
                    throw .usage("\(error.text); pass --password")
                }
            }
            guard let given else { return nil }
            let hasLineBreak: Bool = given.utf8.contains { "\r\n".utf8.contains($0) }
            guard !given.isEmpty, !hasLineBreak else {
                throw .usage("the password is empty or has a line break; choose another")
            }
            return given
        }
    }
}

extension Printer {
    /// - Parameter settings: lines to paste, which follow the advice.
    fileprivate func certificate(
        of holder: String, in directory: String, notAfter: Int64, advice: [String],
        settings: [(String, String)] = [], additions: [(String, JSON)] = []
    ) -> [UInt8] {
        let expiry: String = CalendarTime(seconds: notAfter).text
        var lines: [String] = ["Wrote the certificate of \(holder) to \(directory)."]
        lines.append("It expires on \(expiry).")
        lines += advice
        var members: [(String, JSON)] = [
            ("directory", .string(directory)), ("not_after", .integer(notAfter)),
        ]
        if !settings.isEmpty {
            lines.append("")
            lines += settings.map { "\($0.0): \($0.1)" }
            members.append(("settings", .object(settings.map { ($0.0, .string($0.1)) })))
        }
        return result(lines: lines, members + additions)
    }
}
