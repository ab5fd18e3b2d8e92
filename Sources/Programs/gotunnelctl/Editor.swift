import Support

/// The user's text editor.
enum Editor {
    /// Returns when it has exited successfully.
    static func edit(_ path: String, environment: [String: String]) throws {
        let editor = [environment["VISUAL"], environment["EDITOR"]].compactMap(\.self).first { !$0.isEmpty } ?? "vi"
        // Through the shell, because the variable may hold options.
        guard (try? Spawn.runInForeground(["/bin/sh", "-c", "\(editor) \"$1\"", "sh", path], environment: environment)) == 0
        else {
            throw Failure("\(editor) failed, so nothing was changed; set EDITOR to your editor", exitCode: 69)
        }
    }
}
