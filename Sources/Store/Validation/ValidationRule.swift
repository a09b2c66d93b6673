// Validation rules, which decide whether a value may be written under a key.
//
// Guarantees
// - A rejected value comes with the position and the reason, worded for the value's author.
// - A rule that cannot be enforced exactly is rejected: the error names any unsupported JSON Schema
//   keyword that would affect which values are accepted.
// - Validation terminates for any rule and value, within the limits of `ValidationLimits`. It
//   counts steps instead of time, so all members of a cluster reach the same result.
// - The module uses no I/O and no clock.
//
// Limitations
// - A schema can refer only to its own subschemas.

import MartletConfigDocuments
import MartletJSONCoding

/// A constraint on the values of one key, or of all keys with a prefix.
public struct ValidationRule: Sendable {
    enum Kind: Sendable {
        case json, yaml, boolean, duration, url, properties, env
        case integer(NumberBounds)
        case number(NumberBounds)
        case choice([String])
        case pattern(Pattern)
        case schema(Schema)
        case yamlSchema(Schema)
    }

    let kind: Kind
    /// Whether the rule applies only to the key that equals its prefix.
    public var isExact: Bool = false

    /// Warnings about the parts of the rule's schema that have no effect, such as unknown keywords.
    public var warnings: [String] {
        switch kind {
        case .schema(let schema), .yamlSchema(let schema): schema.warnings
        case .json, .yaml, .boolean, .duration, .url, .properties, .env, .integer, .number, .choice,
            .pattern:
            []
        }
    }

    /// Validates a value. Returns the reason for rejecting it, or nil if it is valid.
    public func check(_ value: [UInt8]) -> InvalidValueError? {
        do throws(ValidationError) {
            guard value.count <= ValidationLimits.valueBytes else {
                throw ValidationError(
                    "the value has \(value.count) bytes; the maximum for a validated value is "
                        + "\(ValidationLimits.valueBytes)")
            }
            switch kind {
            case .json: try JSONText.check(value)
            case .yaml:
                try Self.limit("&", "anchors (&)", in: value)
                return YAMLText.check(value)
            case .yamlSchema(let schema):
                try Self.limit("\n\r", "lines", in: value, to: ValidationLimits.nodes)
                return YAMLInstance.check(value, schema)
            case .properties:
                try Self.limit("\n\r", "lines", in: value)
                return Self.fault(in: value, DocumentReader.checkProperties)
            case .env:
                try Self.limit("\n\r$", "lines or references ($)", in: value)
                return Self.fault(in: value, DocumentReader.checkDotenv)
            case .boolean: try ScalarValues.checkBoolean(value)
            case .duration: try ScalarValues.checkDuration(value)
            case .url: try ScalarValues.checkURL(value)
            case .integer(let bounds): try ScalarValues.checkInteger(value, bounds)
            case .number(let bounds): try ScalarValues.checkNumber(value, bounds)
            case .choice(let choices): try ScalarValues.checkChoice(value, choices)
            case .pattern(let pattern): try ScalarValues.checkPattern(value, pattern)
            case .schema(let schema):
                try JSONText.check(value, maxNodes: ValidationLimits.nodes)
                if let failure = SchemaValidator.firstError(in: [try JSONNode.read(value)], schema)
                {
                    throw failure
                }
            }
            return nil
        } catch {
            return error.located(inValue: value)
        }
    }

    /// Checks the syntax of TOML, for which there is no rule type.
    package static func checkTOML(_ value: [UInt8]) -> InvalidValueError? {
        do throws(ValidationError) {
            try limit(
                "=,.[", "of one of the characters = , . [", in: value,
                to: ValidationLimits.nodes / 10)
        } catch {
            return error.located(inValue: value)
        }
        return fault(in: value) { bytes throws(DocumentError) in
            _ = try DocumentReader.toml(bytes)
        }
    }

    /// Bounds the parts that a parser keeps in memory, by counting each character that marks one.
    private static func limit(
        _ marks: String, _ parts: String, in value: [UInt8],
        to most: Int = ValidationLimits.nodes / 2
    ) throws(ValidationError) {
        for mark in marks.utf8 where value.count(where: { $0 == mark }) > most {
            throw ValidationError(
                "the value has more than \(most) \(parts); split it over several keys")
        }
    }

    private static func fault(
        in value: [UInt8], _ check: ([UInt8]) throws(DocumentError) -> Void
    ) -> InvalidValueError? {
        do throws(DocumentError) {
            try check(value)
            return nil
        } catch {
            return InvalidValueError(error)
        }
    }
}

extension ValidationRule: Equatable {
    /// Returns whether both rules have the same text.
    public static func == (left: ValidationRule, right: ValidationRule) -> Bool {
        left.text == right.text
    }
}
