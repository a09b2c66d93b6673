import MartletConfigDocuments
import MartletTestSupport
import Testing

@Suite("Layers and profiles") struct DocumentLayersTests {
    /// The settings that apply, sorted and separated by spaces.
    private func settings(_ files: [String: String], _ profiles: String = "", layers: [String] = [])
        throws -> String
    {
        let selection = LayerSelection(
            profiles: profiles.split(separator: ",").map(String.init), files: layers)
        return try settings(
            Dictionary(uniqueKeysWithValues: files.map { (DocumentFile(path: $0), $1) }), selection)
    }

    private func settings(_ files: [DocumentFile: String], _ selection: LayerSelection) throws
        -> String
    {
        let resolved = DocumentLayers<any Error>(files: Array(files.keys), selection: selection) {
            try DocumentReader.read(
                Array(try #require(files[$0]).utf8),
                as: #require(DocumentFormat(fileName: $0.path.utf8)), named: $0.name)
        } invalid: { _, error in
            error
        }
        return try resolved.directories.flatMap { directory, layers in
            try layers.get().flatMap { $0.settings.settings() }.map {
                "\(directory)\($0.name)=\($0.value)"
            }
        }.sorted().joined(separator: " ")
    }

    @Test(
        "random layouts equal a model that applies each prefix's base and active profiles in turn")
    func model() throws {
        let layouts: [(base: String, profile: String)] = [
            ("application.yml", "application-*.yml"), ("values.yaml", "values-*.yml"),
            ("my-app.yaml", "my-app.*.yaml"), ("settings.yml", "settings/*.yml"),
            (".env", ".env.*"),
        ]
        let profiles: [String] = ["dev", "prod", "prod-eu", "prod-eu-test", "sandbox", "eu"]
        for seed: UInt64 in 0..<300 {
            var random: Seeded = Seeded(seed: seed)
            let layout: (base: String, profile: String) = layouts[random.below(layouts.count)]
            let active: [String] = Array(profiles.shuffled(using: &random).prefix(random.below(4)))
            // The base and the file that makes the family can be under different prefixes.
            var files: [DocumentFile: String] = [
                DocumentFile(prefix: random.below(3), path: layout.base): "",
                DocumentFile(
                    prefix: random.below(3), path: layout.profile.replacing("*", with: "qa")): "{",
            ]
            var expected: [String: String] = [:]
            for prefix in 0..<3 {
                for profile in [""] + active + profiles.filter({ !active.contains($0) })
                where random.chance(50) {
                    let path: String =
                        profile == "" ? layout.base : layout.profile.replacing("*", with: profile)
                    let (name, value): (String, String) = (
                        "k\(random.below(4))", "\(prefix)\(profile)"
                    )
                    let applies: Bool = profile == "" || active.contains(profile)
                    files[DocumentFile(prefix: prefix, path: path)] =
                        applies ? name + (layout.base == ".env" ? "=" : ": ") + value : "{"
                    if applies { expected[name] = value }
                }
            }
            let result: String? = try? settings(files, LayerSelection(profiles: active))
            try #require(
                result == expected.map { "\($0)=\($1)" }.sorted().joined(separator: " "),
                "seed \(seed): \(active) \(files)")
        }
    }

    @Test(
        "a profile file overrides its base, and an inactive one is not even read",
        arguments: [
            ["application.yml", "application-prod.yaml", "application-dev.yml"],
            ["bootstrap.yml", "application-prod.yml", "bootstrap-anything.yml"],
            ["default.json", "prod.json", "preprod.json"],
            ["app.yaml", "app.prod.yaml", "app.staging2.yaml"],
            ["appsettings.json", "appsettings.prod.json", "appsettings.Anything.json"],
            ["config.json", "config.prod.json", "config-Development.json"],
            ["default.json", "prod.json", "test.json"],
            ["default.json", "prod.json", "prod-eu.json"],
            ["application.yml", "application.prod.yml", "application.eu.yml"],
        ])
    func profileFiles(names: [String]) throws {
        let files = [names[0]: #"{"a": 1, "b": 1}"#, names[1]: #"{"a": 2}"#, names[2]: "{"]
        #expect(try settings(files) == "a=1 b=1")
        #expect(try settings(files, "prod") == "a=2 b=1")
    }

    @Test(
        "dotenv files apply in the order of their profiles",
        arguments: [
            ("", "A=0"), ("prod", "A=1"), ("local", "A=2"), ("local,prod", "A=3"),
            ("prod,example", "A=4"), ("example,prod", "A=1"),
        ])
    func dotenv(profiles: String, expected: String) throws {
        let files = [
            ".env": "A=0", ".env.prod": "A=1", ".env.local": "A=2", ".env.prod.local": "A=3",
            ".env.example": "A=4",
        ]
        #expect(try settings(files, profiles) == expected)
    }

    @Test("unrelated files all apply, unless layers are listed")
    func unrelated() throws {
        let files = [
            "db.yaml": "a: 1", "db-pool.yaml": "a: 2", "load-test.yaml": "b: 3", "x.env": "A=4",
        ]
        #expect(try settings(files) == "A=4 a=1 a=2 b=3")
        #expect(try settings(files, layers: ["db-pool.yaml", "db.yaml"]) == "a=1")
        #expect(try settings(files, layers: ["db.yaml", "x.env", "absent.env"]) == "A=4")
    }

    @Test(
        "maps merge, a list replaces a list, and Spring's spellings of a name are one setting",
        arguments: [
            ("l: [c]", "l[0]=c m.max-size=1 m.y=1"), ("l: []", "m.max-size=1 m.y=1"),
            ("l: c,d", "l=c,d m.max-size=1 m.y=1"), ("l[0].x: c", "l[0].x=c m.max-size=1 m.y=1"),
            ("m.maxSize: 2", "l[0]=a l[1]=b m.maxSize=2 m.y=1"),
        ])
    func merging(override: String, expected: String) throws {
        let files = [
            "application.yml": "l: [a, b]\nm: {max-size: 1, y: 1}", "application-p.yml": override,
        ]
        #expect(try settings(files, "p") == expected)
    }

    @Test("a listed base file keeps its profiles, and translations do not clash with their bundle")
    func resources() throws {
        let files = [
            "application.yml": "a: 1", "application-prod.yml": "a: 2",
            "messages.properties": "hi=en",
            "messages_de.properties": "hi=de", "messages_pt_BR.properties": "hi=pt",
        ]
        #expect(try settings(files, "prod") == "a=2 hi=en")
        #expect(try settings(files, "prod", layers: ["application.yml"]) == "a=2")
    }

    @Test("a name with colons overrides the nested form in appsettings")
    func colons() throws {
        let files = ["appsettings.json": #"{"A": {"B": 1}}"#, "appsettings.P.json": #"{"a:b": 2}"#]
        #expect(try settings(files, "P") == "a:b=2")
    }

    @Test(
        "a reference in a dotenv file means the value that the program gets",
        arguments: [
            ("H=h", "A=${H}$H${H:-x}", "A=hhh H=h"), ("H=dev\nU=${H}", "H=prod", "H=prod U=prod"),
            ("H=dev\nU=${H}\nV=1", "H=prod\nV=${U}", "H=prod U=prod V=prod"),
            ("P=a\nP=${P}:b", "P=${P}:c", "P=a:b:c"), ("A=${B:-x}", "B=1", "A=1 B=1"),
        ])
    func references(base: String, profile: String, expected: String) throws {
        #expect(try settings([".env": base, ".env.prod": profile], "prod") == expected)
    }

    @Test("an undefined or circular reference is an error", arguments: ["C=${NONE}", "A=${B}"])
    func wrongReferences(profile: String) {
        #expect(throws: DocumentError.self) {
            try settings([".env": "A=1\nB=${A}", ".env.prod": profile], "prod")
        }
    }

    @Test("a .properties file overrides a YAML file of the same profile")
    func formats() throws {
        #expect(
            try settings(["application.yml": "a: 1", "application.properties": "a=2"]) == "a=2")
    }

    @Test(
        "a section applies if its profile expression holds",
        arguments: [
            ("prod", "prod", true), ("prod", "", false), ("default", "", true),
            ("default", "prod", false), ("'!prod'", "", true), ("'!prod'", "prod", false),
            ("a & b", "a", false), ("a & b", "b,a", true), ("a, b", "b", true),
            ("[a, b]", "b", true),
            ("a & (b | c)", "a,c", true), ("a & !(b | c)", "a,c", false),
        ])
    func conditions(expression: String, profiles: String, applies: Bool) throws {
        for setting in ["spring.config.activate.on-profile", "spring:\n  profiles"] {
            let files = ["shop.yml": "a: 1\n---\n\(setting): \(expression)\na: 2"]
            #expect(try settings(files, profiles) == (applies ? "a=2" : "a=1"))
        }
    }

    @Test("a malformed expression is an error", arguments: ["a & b | c", "(a", "a b", "a &"])
    func malformed(expression: String) {
        let error = #expect(throws: DocumentError.self) {
            try settings([
                "application.properties": "\nspring.config.activate.on-profile=\(expression)"
            ])
        }
        #expect(error?.line == 2)
    }

    @Test(
        "#--- separates sections, and next to a comment only before a condition",
        arguments: [
            ("#---\nDEV\na=2\n#---\nb=3", "a=1 b=3"), ("!--- \nDEV\na=2", "a=1"),
            ("#---\n# development\nDEV\na=2", "a=1"), ("#---\nDEV\n# x\n#---\na=2", "a=1"),
            ("#---\nDEV\n#---\n# x\na=2", "a=1"), ("#---\nDEV\n#----\na=2\n #---\nb=2", "a=1"),
            ("#---\nspring.config.activate.on-cloud-platform=kubernetes\na=2", "a=1"),
        ])
    func separators(rest: String, expected: String) throws {
        let text = "a=1\n" + rest.replacing("DEV", with: "spring.config.activate.on-profile=dev")
        #expect(try settings(["application.properties": text]) == expected)
    }

    @Test("an active profile can include another")
    func nestedInclude() throws {
        let files: [String: String] = [
            "application-prod.yml": "spring.profiles.include: db", "application-db.yml": "a: db",
        ]
        #expect(try settings(files, "prod") == "a=db spring.profiles.include=db")
        #expect(try settings(files) == "")
    }

    @Test("a Spring base file activates profiles and groups, and a selection replaces its choice")
    func activation() throws {
        let files = [
            "application.yml": "spring.profiles: {active: dev, include: all, group.prod: [db]}",
            "application-all.yml": "{a: all, b: all}", "application-dev.yml": "a: dev",
            "application-prod.yml": "a: prod", "application-db.yml": "a: db",
        ]
        #expect(try settings(files).hasPrefix("a=dev b=all spring.profiles.active=dev "))
        #expect(try settings(files, "prod").hasPrefix("a=db b=all spring.profiles.active=prod "))
    }
}
