import MartletFileAccess

extension TemplateDefinition.Action {
    /// Replaces a placeholder with a path, which a shell command gets as one word.
    func inserting(path: String, for placeholder: String) -> Self {
        var action = self
        action.words = words.map { $0.replacing(placeholder, with: path) }
        if words.count == 3, words.starts(with: ["/bin/sh", "-c"]) {
            action.words[2] = PathPlaceholder.replace(placeholder, with: path, inShell: words[2])
        }
        return action
    }
}
