import MartletGoTemplate

/// Go's `time.Time` and its methods, as in `datetime.Format "2006-01-02"` and `datetime.Year`.
final class TimeValue: Object {
    let typeName = "time.Time"
    let moment: ZonedTime

    init(_ moment: ZonedTime) { self.moment = moment }

    var text: String? { TimeLayout.text(of: moment) }

    func method(_ name: String) -> Function? {
        let fields = moment.fields
        switch name {
        case "Format":
            return Function(.text) { [moment] call in
                .text(try TimeLayout.format(moment, call.text(0), call.meter))
            }
        case "String": return Function { [moment] _ in .string(TimeLayout.text(of: moment)) }
        case "Year": return Self.constant(.int(fields.year))
        case "Month":
            return Self.constant(
                .object(
                    NamedNumber("time.Month", fields.month, TimeLayout.months[fields.month - 1])))
        case "Weekday":
            return Self.constant(
                .object(
                    NamedNumber("time.Weekday", fields.weekday, TimeLayout.weekdays[fields.weekday])
                ))
        case "Day": return Self.constant(.int(fields.day))
        case "Hour": return Self.constant(.int(fields.hour))
        case "Minute": return Self.constant(.int(fields.minute))
        case "Second": return Self.constant(.int(fields.second))
        case "Nanosecond": return Self.constant(.int(moment.nanoseconds))
        case "YearDay": return Self.constant(.int(fields.dayOfYear))
        case "Unix": return Self.constant(.integer(moment.seconds, as: .int64))
        case "UnixMilli": return Self.constant(unix(perSecond: 1_000))
        case "UnixMicro": return Self.constant(unix(perSecond: 1_000_000))
        case "UnixNano": return Self.constant(unix(perSecond: 1_000_000_000))
        case "UTC": return Self.constant(.object(TimeValue(moment.inUTC)))
        case "Local": return Self.constant(.object(self))
        // Go's zero time is January 1 of the year 1.
        case "IsZero": return Self.constant(.bool(moment.seconds == -62_135_596_800))
        case "AddDate":
            return Function(.int, .int, .int) { [moment] call in
                try Self.add(
                    years: call.integer(0), months: call.integer(1), days: call.integer(2),
                    to: moment)
            }
        default: return nil
        }
    }

    private static func constant(_ value: Value) -> Function { Function { _ in value } }

    private func unix(perSecond: Int64) -> Value {
        let part = Int64(moment.nanoseconds) / (1_000_000_000 / perSecond)
        return .integer(moment.seconds &* perSecond &+ part, as: .int64)
    }

    private static func add(
        years: Int64, months: Int64, days: Int64, to moment: ZonedTime
    ) throws(Failure) -> Value {
        guard [years, months, days].allSatisfy({ $0.magnitude < 1_000_000 }) else {
            throw Failure("the number of years, months or days is out of range")
        }
        let fields = moment.fields
        let day = ZonedTime.days(
            year: fields.year + Int(years), month: fields.month + Int(months),
            day: fields.day + Int(days))
        var later = moment
        later.seconds = Int64(
            day * 86_400 + fields.hour * 3_600 + fields.minute * 60 + fields.second
                - moment.offsetSeconds)
        return .object(TimeValue(later))
    }
}

/// A named numeric type that prints as a word, such as a month.
final class NamedNumber: Object {
    let typeName: String
    let text: String?
    let number: Value?

    init(_ typeName: String, _ number: Int, _ name: String) {
        self.typeName = typeName
        self.number = .int(number)
        text = name
    }
}
