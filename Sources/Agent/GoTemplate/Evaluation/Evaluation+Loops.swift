extension Evaluation {
    /// Runs a `range` loop, or its `else` branch if there are no elements.
    func range(
        _ arm: Statement.Arm, _ otherwise: [Statement]?, dot: Operand
    ) throws(TemplateError) -> Flow {
        let count = variables.count
        defer { variables.removeSubrange(count...) }
        let value = try evaluate(arm.pipeline, dot: dot).value
        let hasKeys = arm.pipeline.variables.count > 1
        let hasElements: Bool
        switch value.plain {
        case .null: hasElements = false
        case .list(let list):
            let isBoxed = list.elementType == .any
            // Iterate by index, because a function may reorder the list during the loop.
            hasElements = try loop(arm, over: list.elements.indices) { offset in
                (Operand(.int(offset)), Operand(list.elements[offset], isBoxed: isBoxed))
            }
        case .map(let map):
            hasElements = try loop(arm, over: map.entries) { entry in
                (
                    Operand(entry.key.value, isBoxed: map.keyType == .any),
                    Operand(entry.value, isBoxed: map.valueType == .any)
                )
            }
        case .sequence(let numbers):
            hasElements = try loop(arm, over: 0..<Int64(clamping: numbers.count)) { offset in
                (
                    Operand(.integer(offset)),
                    Operand(.integer(numbers.lowerBound + offset, as: .int64))
                )
            }
        case .integer, .unsigned:
            guard !hasKeys else {
                throw failure(
                    "can't use \(Formatter.message(value)) to iterate over more than one variable")
            }
            hasElements = try loop(arm, upTo: value.plain)
        case .bool, .float, .text, .object, .function:
            let text = Formatter.text(of: value, maxBytes: Formatter.maxMessageBytes)
            throw failure("range can't iterate over \(String(decoding: text, as: UTF8.self))")
        }
        guard !hasElements, let otherwise else { return .done }
        variables.removeSubrange(count...)
        return try walk(otherwise, dot: dot)
    }

    private func loop(_ arm: Statement.Arm, upTo end: Value) throws(TemplateError) -> Bool {
        switch end {
        case .integer(let end, let type):
            return try loop(arm, over: 0..<max(0, end)) {
                (.nothing, Operand(.integer($0, as: type)))
            }
        case .unsigned(let end, let type):
            return try loop(arm, over: 0..<end) { (.nothing, Operand(.unsigned($0, as: type))) }
        case .null, .bool, .float, .text, .list, .map, .sequence, .object, .function: return false
        }
    }

    /// Runs the body for each element; returns false if there is none.
    private func loop<Elements: Collection>(
        _ arm: Statement.Arm, over elements: Elements,
        _ values: (Elements.Element) -> (key: Operand, element: Operand)
    ) throws(TemplateError) -> Bool {
        guard !elements.isEmpty else { return false }
        let count = variables.count
        for element in elements {
            try spend(1)
            let (key, value) = values(element)
            try setVariables(of: arm.pipeline, key: key, element: value)
            let flow = try walk(arm.body, dot: value)
            variables.removeSubrange(count...)
            if case .breakLoop = flow { break }
        }
        return true
    }

    private func setVariables(
        of pipeline: Pipeline, key: Operand, element: Operand
    ) throws(TemplateError) {
        let names = pipeline.variables
        guard !names.isEmpty else { return }
        if pipeline.isAssignment {
            if names.count > 1 { try assign(key, to: names[0]) }
            try assign(element, to: names[names.count - 1])
        } else {
            variables[variables.count - 1].value = element
            if names.count > 1 { variables[variables.count - 2].value = key }
        }
    }
}
