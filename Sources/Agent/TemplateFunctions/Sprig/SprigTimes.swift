import MartletGoTemplate
import MartletSettings

/// sprig's date and time functions.
struct SprigTimes {
    let data: any TemplateData

    /// Converts a time or a Unix timestamp; any other value means the current time.
    private func zonedTime(_ value: Value) -> ZonedTime {
        if case .object(let object) = value, let time = object as? TimeValue { return time.moment }
        var moment = data.now
        if case .integer(let seconds, _) = value.plain {
            moment.seconds = seconds
            moment.nanoseconds = 0
        }
        return moment
    }

    private func format(
        _ layout: [UInt8], _ value: Value, zone: String, _ meter: Meter
    ) throws(Failure) -> Value {
        let moment = zonedTime(value)
        switch zone {
        case "Local": return .text(try TimeLayout.format(moment, layout, meter))
        case "UTC", "": return .text(try TimeLayout.format(moment.inUTC, layout, meter))
        default: throw Failure("the time zone \(zone) is not supported; use UTC or Local")
        }
    }

    private func modify(_ call: Function.Call) throws(Failure) -> Value {
        guard let change = GoDuration.signedNanoseconds(call.string(0)) else {
            throw Failure(
                "\(Quoting.quote(call.string(0))) is not a valid duration; write it as 90m or -1.5h"
            )
        }
        var moment = zonedTime(call.arguments[1])
        let sum = Int64(moment.nanoseconds) + change % Durations.second
        moment.seconds += change / Durations.second + (sum < 0 ? -1 : sum / Durations.second)
        moment.nanoseconds = Int((sum + Durations.second) % Durations.second)
        return .object(TimeValue(moment))
    }

    var table: FunctionTable {
        let modify = Function(.text, .any, body: modify)
        let inZone = Function(.text, .any, .text) { call in
            try format(call.text(0), call.arguments[1], zone: call.string(2), call.meter)
        }
        let day = Array("2006-01-02".utf8)
        return [
            "now": Function { _ in .object(TimeValue(data.now)) },
            "date": Function(.text, .any) { call in
                try format(call.text(0), call.arguments[1], zone: "Local", call.meter)
            },
            "date_in_zone": inZone, "dateInZone": inZone,
            "htmlDate": Function(.any) { call in
                try format(day, call.arguments[0], zone: "Local", call.meter)
            },
            "htmlDateInZone": Function(.any, .text) { call in
                try format(day, call.arguments[0], zone: call.string(1), call.meter)
            },
            "date_modify": modify, "dateModify": modify, "must_date_modify": modify,
            "mustDateModify": modify,
            "unixEpoch": Function(.any) { .string(String(zonedTime($0.arguments[0]).seconds)) },
            "duration": Function(.any) { call in
                let seconds = SprigNumbers.integer(call.arguments[0])
                return .string(
                    GoDuration.text(
                        nanoseconds: seconds.multipliedReportingOverflow(by: Durations.second).0))
            },
            "durationRound": Function(.any) { call in
                let value = call.arguments[0]
                let time =
                    if case .text(let text) = value {
                        GoDuration.signedNanoseconds(String(decoding: text, as: UTF8.self)) ?? 0
                    } else {
                        SprigNumbers.integer(value)
                    }
                return .string(Durations.rounded(time))
            },
        ]
    }
}

/// sprig's rounding of durations.
enum Durations {
    static let second: Int64 = 1_000_000_000

    /// Formats a duration in its largest unit only.
    static func rounded(_ nanoseconds: Int64) -> String {
        let seconds = nanoseconds.magnitude / UInt64(second)
        let isWhole = nanoseconds.magnitude % UInt64(second) == 0
        let units: [(UInt64, String)] = [
            (31_536_000, "y"), (2_592_000, "mo"), (86_400, "d"), (3_600, "h"), (60, "m"), (1, "s"),
        ]
        // A duration of exactly one unit is expressed in the next smaller unit.
        for (length, name) in units where seconds > length || (seconds == length && !isWhole) {
            return "\(seconds / length)\(name)"
        }
        return "0s"
    }
}
