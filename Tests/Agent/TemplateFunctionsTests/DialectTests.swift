import Foundation
import MartletGoTemplate
import MartletTestSupport
import Testing

@testable import MartletTemplateFunctions

/// Renders a template, and returns its output, its waiting calls or its error as a string.
func rendered(
    _ text: String, _ dialect: ConfigurationTemplate.Dialect = .consulTemplate,
    with data: any TemplateData = SampleData()
) -> String {
    do throws(TemplateError) {
        let template = try ConfigurationTemplate(Array(text.utf8), name: "t", dialect: dialect)
        switch try template.render(with: data) {
        case .complete(let text, _): return String(decoding: text, as: UTF8.self)
        case .waiting(let calls):
            return calls.map { "waiting for \($0.call): \($0.reason)" }.joined(separator: "\n")
        }
    } catch {
        return "\(error)"
    }
}

@Suite("The functions of each dialect")
struct DialectTests {
    private static let tools: [(ConfigurationTemplate.Dialect, String)] = [
        (
            .consulTemplate,
            """
            datacenters exportedServices file key keyExists keyOrDefault ls safeLs node nodes peerings
            partitions secret secrets service connect services tree safeTree caRoots caLeaf pkiCert
            nomadServices nomadService nomadVarList nomadVarListSafe nomadVar nomadVarExists scratch
            base64Decode base64Encode base64URLDecode base64URLEncode byKey byTag byPort byMeta contains
            containsAll containsAny containsNone containsNotAll env mustEnv envOrDefault executeTemplate
            explode explodeMap mergeMap mergeMapWithOverride in indent loop join trim trimPrefix
            trimSuffix trimSpace parseBool parseFloat parseInt parseJSON parseUint parseYAML plugin
            regexReplaceAll regexMatch replaceAll sha256Hex md5sum hmacSHA256Hex timestamp toLower
            toJSON toJSONPretty toUnescapedJSON toUnescapedJSONPretty toTitle toTOML toUpper toYAML
            split splitToMap sockaddr writeToFile add subtract multiply divide modulo minimum maximum
            spew_dump spew_printf spew_sdump spew_sprintf sprig_default sprig_uuidv4
            """
        ),
        (
            .confd,
            """
            exists get gets getv getvs ls lsdir cget cgets cgetv cgetvs base split json jsonArray dir map
            getenv join datetime toUpper toLower contains replace trimSuffix lookupIP lookupIPV4
            lookupIPV6 lookupSRV fileExists base64Encode base64Decode parseBool reverse sortByLength
            sortKVByLength add sub div mod mul seq atoi include hostname lookupIfaceIPV4 lookupIfaceIPV6
            default ternary coalesce empty toJson fromJson toPrettyJson quote squote indent nindent
            regexMatch regexFind regexReplaceAll dict list keys values hasKey append pluck repeat
            trimPrefix nospace snakecase camelcase kebabcase sha256sum
            """
        ),
    ]

    @Test("every function of the original tool is implemented, or rejected with an alternative")
    func names() {
        for (dialect, names) in Self.tools {
            let vocabulary = dialect.vocabulary
            #expect(vocabulary.names.isDisjoint(with: vocabulary.refusals.keys))
            for name in names.split(whereSeparator: \.isWhitespace).map(String.init) {
                #expect(
                    vocabulary.names.contains(name) || vocabulary.refusals[name] != nil,
                    "\(dialect): \(name)")
            }
        }
    }

    @Test("the template reference documents every function")
    func manual() throws {
        let page = Repository.url("docs/reference/templates.md")
        // The code spans are the pieces at odd indexes.
        let code = try String(contentsOf: page, encoding: .utf8).split(
            separator: "`", omittingEmptySubsequences: false
        ).enumerated().filter { $0.offset % 2 == 1 }.map(\.element)
        let words = Set(code.flatMap { $0.split { !$0.isLetter && !$0.isNumber && $0 != "_" } })
        for dialect in ConfigurationTemplate.Dialect.allCases {
            for name in dialect.vocabulary.names {
                let short = name.replacing(/^sprig_(must_?)?/, with: "")
                #expect(
                    words.contains { $0.lowercased() == short.lowercased() }, "\(dialect): \(name)")
            }
        }
    }

    @Test("an unsupported function is rejected at parse time, even if it would never run")
    func refusals() {
        #expect(
            rendered("{{if false}}{{secret \"a\"}}{{end}}")
                == "template: t:1: function \"secret\" not defined: Vault is not "
                + "supported; keep the value in a file and use file, or in the store and use key")
        #expect(rendered("{{cgetv \"/a\"}}", .confd).contains("use the function without the c"))
        #expect(rendered("{{getv \"/a\"}}").contains("function \"getv\" not defined"))
        #expect(rendered("{{key \"a\"}}", .confd).contains("function \"key\" not defined"))
    }

    @Test("a function name that both dialects have follows each tool's semantics")
    func clashes() {
        #expect(rendered("{{split \",\" \"a,b\" | len}}") == "2")
        #expect(rendered("{{split \"a,b\" \",\" | len}}", .confd) == "2")
        #expect(rendered("{{contains \"b\" \"abc\"}}") == "true")
        #expect(rendered("{{contains \"abc\" \"b\"}}", .confd) == "true")
        #expect(rendered("{{parseBool \"\"}}") == "false")
        #expect(rendered("{{parseBool \"\"}}", .confd).contains("not a valid boolean"))
        #expect(rendered("{{regexReplaceAll \"b\" \"x\" \"abc\"}}") == "axc")
        #expect(rendered("{{regexReplaceAll \"b\" \"abc\" \"x\"}}", .confd) == "axc")
        #expect(rendered("{{trimPrefix \"a\" \"abc\"}}") == "bc")
        #expect(rendered("{{trimPrefix \"abc\" \"a\"}}", .confd) == "bc")
    }

    @Test("the functions of newer confd builds are supported")
    func confdExtras() {
        let cases = [
            "default \"d\" \"\"": "d", "toJson (dict \"a\" 1)": "{\"a\":1}",
            "(fromJson \"{\\\"a\\\":2}\").a": "2", "nindent 2 \"a\\nb\"": "\n  a\n  b",
            "quote \"a\\\"b\"": "\"a\\\"b\"", "squote \"a\"": "'a'",
            "regexFind \"[0-9]+\" \"v12.3\"": "12", "keys (dict \"b\" 1 \"a\" 2)": "[a b]",
            "values (dict \"b\" 1 \"a\" 2)": "[2 1]", "append (list \"a\") \"b\"": "[a b]",
            "snakecase \"HTTPServer-name\"": "http_server_name",
            "camelcase \"some_name\"": "someName",
            "kebabcase \"SomeName\"": "some-name", "repeat 3 \"-\"": "---",
            "ternary \"a\" \"b\" true": "a", "hostname": "n1",
            "lookupIfaceIPV4 \"eth1\"": "192.168.7.5", "lookupIfaceIPV6 \"eth1\"": "",
        ]
        for (call, result) in cases {
            #expect(rendered("{{\(call)}}", .confd) == result, "\(call)")
        }
    }

    @Test(
        "an untrusted value cannot escape from the quoting functions' quotes",
        arguments: ConfigurationTemplate.Dialect.allCases)
    func quoting(dialect: ConfigurationTemplate.Dialect) {
        let cases = [
            "quoteShell \"it's $(x) `y`\\n\"": "'it'\\''s $(x) `y`\n'", "quoteShell \"\"": "''",
            "quoteShell 5": "'5'", "quoteNginx \"a; } \\\"\\\\\"": "\"a; } \\\"\\\\\"",
            "quoteJSON \"a\\\"\\n</script>\"": "\"a\\\"\\n\\u003c/script\\u003e\"",
            "quoteJSON 5": "\"5\"",
        ]
        for (call, result) in cases {
            #expect(rendered("{{\(call)}}", dialect) == result, "\(call)")
        }
        #expect(rendered("{{quoteNginx \"a$b\"}}", dialect).contains("replace it first"))
        #expect(rendered("{{quoteShell \"\\x00\"}}", dialect).contains("NUL byte"))
    }
}
