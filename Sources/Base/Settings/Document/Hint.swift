/// The wording of hints. `write` is kept for the real correction, because people copy what follows it.
enum Hint {
    /// For a value that only shows the form.
    static func example(_ value: String) -> String { "use a value such as \(value)" }

    /// For a key that is missing.
    static func addition(_ example: String) -> String { "add one, such as \(example)" }
}
