import MartletGoTemplate
import MartletTextDecoding

/// A glob pattern such as `/app/*/port`. `*` and `?` do not match a slash, and `[a-z]` is a
/// character class.
struct PathPattern {
    private enum Piece {
        case character(UnicodeScalar)
        case any
        case anyNumber
        case set([ClosedRange<UnicodeScalar>], isNegated: Bool)
    }

    private let pieces: [Piece]
    /// The literal prefix of every matching key.
    let prefix: [UInt8]

    init(_ pattern: [UInt8]) throws(Failure) {
        let scalars = Characters(pattern).map(\.scalar)
        var pieces: [Piece] = []
        var place = 0
        func fault() -> Failure {
            Failure(
                "\(String(decoding: Quoting.quote(pattern), as: UTF8.self)) is not a valid pattern; close "
                    + "each [ with ], and follow each \\ with a character")
        }
        /// Consumes a possibly escaped character of a class.
        func takeMember() throws(Failure) -> UnicodeScalar {
            guard place < scalars.count, scalars[place] != "-", scalars[place] != "]" else {
                throw fault()
            }
            if scalars[place] == "\\" { place += 1 }
            guard place < scalars.count else { throw fault() }
            defer { place += 1 }
            return scalars[place]
        }
        while place < scalars.count {
            let scalar = scalars[place]
            place += 1
            switch scalar {
            case "*": pieces.append(.anyNumber)
            case "?": pieces.append(.any)
            case "\\":
                guard place < scalars.count else { throw fault() }
                pieces.append(.character(scalars[place]))
                place += 1
            case "[":
                let isNegated = place < scalars.count && scalars[place] == "^"
                if isNegated { place += 1 }
                var ranges: [ClosedRange<UnicodeScalar>] = []
                repeat {
                    let first = try takeMember()
                    var last = first
                    if place < scalars.count, scalars[place] == "-" {
                        place += 1
                        last = try takeMember()
                    }
                    if first <= last { ranges.append(first...last) }
                    guard place < scalars.count else { throw fault() }
                } while scalars[place] != "]"
                place += 1
                pieces.append(.set(ranges, isNegated: isNegated))
            default: pieces.append(.character(scalar))
            }
        }
        self.pieces = pieces
        prefix = pieces.prefix { if case .character = $0 { true } else { false } }
            .flatMap { piece -> [UInt8] in
                if case .character(let scalar) = piece { Array(String(scalar).utf8) } else { [] }
            }
    }

    /// Whether the pattern matches the whole key.
    func matches(_ key: [UInt8]) -> Bool {
        let scalars = Characters(key).map(\.scalar)
        var place = 0
        var piece = 0
        /// The backtracking point, from which the last `*` consumes one more character.
        var star: (piece: Int, place: Int)?
        while place < scalars.count || piece < pieces.count {
            if piece < pieces.count {
                if case .anyNumber = pieces[piece] {
                    star = (piece, place)
                    piece += 1
                    continue
                }
                if place < scalars.count, Self.fits(scalars[place], pieces[piece]) {
                    place += 1
                    piece += 1
                    continue
                }
            }
            guard let last = star, last.place < scalars.count, scalars[last.place] != "/" else {
                return false
            }
            star = (last.piece, last.place + 1)
            place = last.place + 1
            piece = last.piece + 1
        }
        return true
    }

    private static func fits(_ scalar: UnicodeScalar, _ piece: Piece) -> Bool {
        switch piece {
        case .character(let wanted): scalar == wanted
        case .any: scalar != "/"
        case .set(let ranges, let isNegated):
            scalar != "/" && ranges.contains { $0.contains(scalar) } != isNegated
        case .anyNumber: false
        }
    }
}
