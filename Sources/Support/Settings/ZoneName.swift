/// The name of a failure domain, such as a data center. The syntax is that of a Kubernetes label
/// value, so that a node's `topology.kubernetes.io/zone` is always valid.
public enum ZoneName {
    /// The maximum length of a name.
    public static let maxBytes: Int = 63

    /// The syntax, for error messages.
    public static let remedy: String =
        "use 1 to \(maxBytes) ASCII letters, digits, '-', '_' or '.', beginning and ending with a "
        + "letter or digit, such as eu-west-1a"

    /// Whether the name has this syntax.
    public static func isValid(_ name: String) -> Bool {
        func isAlphanumeric(_ byte: UInt8) -> Bool {
            switch Unicode.Scalar(byte) {
            case "0"..."9", "a"..."z", "A"..."Z": true
            default: false
            }
        }
        let bytes: String.UTF8View = name.utf8
        guard let first = bytes.first, let last = bytes.last, bytes.count <= maxBytes else {
            return false
        }
        return isAlphanumeric(first) && isAlphanumeric(last)
            && bytes.allSatisfy { isAlphanumeric($0) || "-_.".utf8.contains($0) }
    }
}
