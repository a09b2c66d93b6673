import MartletGoTemplate

extension ConfigurationTemplate.Dialect {
    /// The functions for one rendering.
    func functions(_ session: Session) -> FunctionTable {
        let data = session.data
        switch self {
        case .consulTemplate:
            return FunctionTable(joining: [
                StoreFunctions(data: data).table, StoredPairs.functions,
                ServiceFunctions(data: data).table, GroupingFunctions.functions,
                SystemFunctions(session: session).table, InterfaceFunctions(data: data).table,
                StringFunctions.functions, ValueFunctions.functions, CollectionFunctions.functions,
                SprigFunctions(data: data).table.withPrefix(SprigFunctions.prefix),
                CommonFunctions.functions, QuotingFunctions.functions,
            ])
        case .confd:
            return FunctionTable(joining: [
                KeyFunctions(data: data).table, ConfdSystemFunctions(data: data).table,
                ConfdStringFunctions.functions, ConfdExtraFunctions.functions(data),
                CommonFunctions.functions, QuotingFunctions.functions,
            ])
        }
    }

    /// The supported and unsupported function names of a dialect.
    struct Vocabulary: Sendable {
        let names: Set<String>
        /// The original tool's functions that are not supported, each with a reason and an
        /// alternative.
        let refusals: [String: String]

        fileprivate init(
            _ dialect: ConfigurationTemplate.Dialect, refusing groups: [UnsupportedFunctions]
        ) {
            names = Set(dialect.functions(Session(UnknownData())).keys)
            var refusals: [String: String] = [:]
            for group in groups {
                for name in group.names.split(separator: " ") {
                    refusals[group.prefix + name] = group.reason
                }
            }
            self.refusals = refusals
        }
    }

    private static let consulTemplateVocabulary = Vocabulary(
        .consulTemplate, refusing: UnsupportedFunctions.consulTemplate)
    private static let confdVocabulary = Vocabulary(.confd, refusing: UnsupportedFunctions.confd)

    /// The dialect's function names. They are computed once, because they do not depend on the
    /// data.
    var vocabulary: Vocabulary {
        switch self {
        case .consulTemplate: Self.consulTemplateVocabulary
        case .confd: Self.confdVocabulary
        }
    }
}
