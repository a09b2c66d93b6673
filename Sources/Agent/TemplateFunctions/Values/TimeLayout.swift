import MartletGoTemplate

/// Formats times with Go's reference layouts, in which `2006-01-02` means year, month and day.
enum TimeLayout {
    static let months = [
        "January", "February", "March", "April", "May", "June", "July", "August", "September",
        "October", "November", "December",
    ]
    static let weekdays = [
        "Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday",
    ]

    private enum Part {
        case month(length: Int?), monthNumber(digits: Int)
        case weekday(length: Int?)
        case day(digits: Int, pad: Character), dayOfYear(pad: Character)
        case hour(digits: Int), hourOfTwelve(digits: Int), minute(digits: Int), second(digits: Int)
        case year(digits: Int)
        case half(isUpper: Bool)
        case zone
        case offset(usesZ: Bool, colon: Bool, parts: Int)
    }

    /// The layout tokens. A token precedes any shorter token that is its prefix.
    private static let pieces: [(text: [UInt8], part: Part)] = names.map {
        (Array($0.0.utf8), $0.1)
    }

    private static let names: [(String, Part)] = [
        ("January", .month(length: nil)), ("Jan", .month(length: 3)),
        ("Monday", .weekday(length: nil)), ("Mon", .weekday(length: 3)), ("MST", .zone),
        ("002", .dayOfYear(pad: "0")), ("01", .monthNumber(digits: 2)),
        ("02", .day(digits: 2, pad: "0")), ("03", .hourOfTwelve(digits: 2)),
        ("04", .minute(digits: 2)), ("05", .second(digits: 2)), ("06", .year(digits: 2)),
        ("15", .hour(digits: 2)), ("1", .monthNumber(digits: 1)), ("2006", .year(digits: 4)),
        ("2", .day(digits: 1, pad: "0")), ("__2", .dayOfYear(pad: " ")),
        // An underscore before a year is literal text.
        ("_2006", .year(digits: 5)), ("_2", .day(digits: 2, pad: " ")),
        ("3", .hourOfTwelve(digits: 1)), ("4", .minute(digits: 1)), ("5", .second(digits: 1)),
        ("PM", .half(isUpper: true)), ("pm", .half(isUpper: false)),
        ("-070000", .offset(usesZ: false, colon: false, parts: 3)),
        ("-07:00:00", .offset(usesZ: false, colon: true, parts: 3)),
        ("-0700", .offset(usesZ: false, colon: false, parts: 2)),
        ("-07:00", .offset(usesZ: false, colon: true, parts: 2)),
        ("-07", .offset(usesZ: false, colon: false, parts: 1)),
        ("Z070000", .offset(usesZ: true, colon: false, parts: 3)),
        ("Z07:00:00", .offset(usesZ: true, colon: true, parts: 3)),
        ("Z0700", .offset(usesZ: true, colon: false, parts: 2)),
        ("Z07:00", .offset(usesZ: true, colon: true, parts: 2)),
        ("Z07", .offset(usesZ: true, colon: false, parts: 1)),
    ]

    /// Formats a time with a layout.
    static func format(
        _ moment: ZonedTime, _ layout: [UInt8], _ meter: Meter
    ) throws(Failure) -> [UInt8] {
        try meter.spend(layout.count)
        return format(moment, layout)
    }

    /// Formats a time as Go's `Time.String` does.
    static func text(of moment: ZonedTime) -> String {
        let layout = "2006-01-02 15:04:05.999999999 -0700 MST"
        return String(decoding: format(moment, Array(layout.utf8)), as: UTF8.self)
    }

    private static func format(_ moment: ZonedTime, _ layout: [UInt8]) -> [UInt8] {
        var out: [UInt8] = []
        var place = 0
        while place < layout.count {
            if let (digits, end) = fraction(in: layout, at: place) {
                out += text(ofFraction: moment.nanoseconds, like: digits)
                place = end
            } else if let piece = piece(in: layout, at: place) {
                out += text(of: piece.part, moment).utf8
                place += piece.text.count
            } else {
                out.append(layout[place])
                place += 1
            }
        }
        return out
    }

    private static func piece(
        in layout: [UInt8], at place: Int
    ) -> (text: [UInt8], part: Part)? {
        let rest = layout[place...]
        return pieces.first { piece in
            guard rest.starts(with: piece.text) else { return false }
            // `Janet` is not a month, and `Month` is not a weekday.
            let next = rest.dropFirst(piece.text.count).first
            let isWord = piece.text == Array("Jan".utf8) || piece.text == Array("Mon".utf8)
            return !isWord || !(next.map { $0 >= 0x61 && $0 <= 0x7a } ?? false)
        }
    }

    /// Matches a fractional second such as `.000` or `,999`: a separator followed by only zeros or
    /// only nines.
    private static func fraction(
        in layout: [UInt8], at place: Int
    ) -> (digits: ArraySlice<UInt8>, end: Int)? {
        guard layout[place] == UInt8(ascii: ".") || layout[place] == UInt8(ascii: ","),
            place + 1 < layout.count
        else { return nil }
        let first = layout[place + 1]
        guard first == UInt8(ascii: "0") || first == UInt8(ascii: "9") else { return nil }
        let end = layout[(place + 1)...].firstIndex { $0 != first } ?? layout.count
        if end < layout.count, layout[end] >= 0x30, layout[end] <= 0x39 { return nil }
        return (layout[place..<end], end)
    }

    private static func text(
        ofFraction nanoseconds: Int, like example: ArraySlice<UInt8>
    ) -> [UInt8] {
        var digits = Array(padded(nanoseconds, 9).utf8.prefix(example.count - 1))
        if example.last == UInt8(ascii: "9") { while digits.last == 0x30 { digits.removeLast() } }
        return digits.isEmpty ? [] : [example[example.startIndex]] + digits
    }

    private static func padded(_ number: Int, _ digits: Int, _ pad: Character = "0") -> String {
        let text = String(number.magnitude)
        return (number < 0 ? "-" : "")
            + String(repeating: pad, count: max(0, digits - text.count)) + text
    }

    private static func text(of part: Part, _ moment: ZonedTime) -> String {
        let fields = moment.fields
        switch part {
        case .month(let length): return String(months[fields.month - 1].prefix(length ?? 9))
        case .monthNumber(let digits): return padded(fields.month, digits)
        case .weekday(let length): return String(weekdays[fields.weekday].prefix(length ?? 9))
        case .day(let digits, let pad): return padded(fields.day, digits, pad)
        case .dayOfYear(let pad): return padded(fields.dayOfYear, 3, pad)
        case .hour(let digits): return padded(fields.hour, digits)
        case .hourOfTwelve(let digits): return padded((fields.hour + 11) % 12 + 1, digits)
        case .minute(let digits): return padded(fields.minute, digits)
        case .second(let digits): return padded(fields.second, digits)
        case .year(let digits):
            if digits == 2 { return padded(fields.year % 100, 2) }
            return (digits == 5 ? "_" : "") + padded(fields.year, 4)
        case .half(let isUpper):
            return (fields.hour < 12 ? "AM" : "PM").lowercased(unless: isUpper)
        case .zone: return moment.zone
        case .offset(let usesZ, let colon, let parts):
            if usesZ, moment.offsetSeconds == 0 { return "Z" }
            let offset = abs(moment.offsetSeconds)
            let numbers = [offset / 3_600, offset / 60 % 60, offset % 60]
            return (moment.offsetSeconds < 0 ? "-" : "+")
                + numbers.prefix(parts).map { padded($0, 2) }.joined(separator: colon ? ":" : "")
        }
    }
}

extension String {
    fileprivate func lowercased(unless isUpper: Bool) -> String { isUpper ? self : lowercased() }
}
