import MartletGoTemplate

/// consul-template's functions for files, the environment, the time and nested templates.
struct SystemFunctions {
    let session: Session

    private func file(_ path: String) throws -> Value {
        guard !path.isEmpty else { return .text([]) }
        guard let contents = try session.data.file(path).get("the file \(path)") else {
            throw NotYet("the file \(path) does not exist")
        }
        return .text(contents)
    }

    private func write(_ call: Function.Call) throws -> Value {
        guard (5...6).contains(call.arguments.count) else {
            throw Failure("expected a path, user, group, mode, optional flags and the contents")
        }
        guard let mode = UInt32(call.string(3), radix: 8), mode <= 0o7777 else {
            throw Failure(
                "invalid mode \(Quoting.quote(call.string(3))); write it in octal, as in chmod: 0644"
            )
        }
        let flags = call.arguments.count == 6 ? call.string(4) : ""
        let contents = call.text(call.arguments.count - 1)
        try session.write(
            WrittenFile(
                path: call.string(0), user: call.string(1), group: call.string(2), mode: mode,
                contents: contents + (flags.contains("newline") ? [0x0a] : []),
                appends: flags.contains("append")), call.meter)
        return .text([])
    }

    private func timestamp(_ call: Function.Call) throws -> Value {
        try call.checkCount(atMost: 1)
        let now = session.data.now.inUTC
        let layout = call.arguments.isEmpty ? Array("2006-01-02T15:04:05Z07:00".utf8) : call.text(0)
        guard layout != Array("unix".utf8) else { return .string(String(now.seconds)) }
        return .text(try TimeLayout.format(now, layout, call.meter))
    }

    var table: FunctionTable {
        let data = session.data
        return [
            "file": Function(.text) { try file($0.string(0)) },
            "writeToFile": Function(.text, .text, .text, .text, others: .text, body: write),
            "env": Function(.text) { .text(data.environment($0.string(0)) ?? []) },
            "mustEnv": Function(.text) { call in
                guard let value = data.environment(call.string(0)), !value.isEmpty else {
                    throw Failure(
                        "the environment variable \(call.string(0)) is not set; set it, or use envOrDefault"
                    )
                }
                return .text(value)
            },
            "envOrDefault": Function(.text, .text) { call in
                .text(data.environment(call.string(0)) ?? call.text(1))
            },
            "timestamp": Function(others: .text, body: timestamp),
            "scratch": Function { [scratch = session.scratch] _ in .object(scratch) },
            "executeTemplate": Function(.text, others: .any) { call in
                try call.checkCount(atMost: 2)
                return .text(
                    try call.render(
                        call.text(0), with: call.arguments.count > 1 ? call.arguments[1] : .null))
            },
        ]
    }
}
