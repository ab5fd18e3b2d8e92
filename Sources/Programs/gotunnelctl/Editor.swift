import Glibc

/// The user's text editor.
enum Editor {
    /// Returns when it has exited successfully. Unlike `Spawn`, it shares this process's terminal.
    static func edit(_ path: String, environment: [String: String]) throws {
        let editor = [environment["VISUAL"], environment["EDITOR"]].compactMap(\.self).first { !$0.isEmpty } ?? "vi"
        // Through the shell, because the variable may hold options.
        let arguments = ["sh", "-c", "\(editor) \"$1\"", "sh", path].map { $0.withCString(strdup) }
        let variables = environment.map { "\($0.key)=\($0.value)".withCString(strdup) }
        defer { for string in arguments + variables { free(string) } }
        var (process, status) = (pid_t(0), CInt(-1))
        if posix_spawn(&process, "/bin/sh", nil, nil, arguments + [nil], variables + [nil]) == 0 {
            while waitpid(process, &status, 0) < 0, errno == EINTR {}
        }
        guard status == 0 else {
            throw Failure("\(editor) failed, so nothing was changed; set EDITOR to your editor", exitCode: 69)
        }
    }
}
