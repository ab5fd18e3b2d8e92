import AdminModel
import Glibc
import Synchronization

/// Unbuffered writes to standard output and standard error. On a terminal, text is wrapped at words, and bytes are not.
enum Console {
    private static let continuesWithoutOutput = Atomic<Bool>(false)
    private static let outputError = Atomic<CInt>(0)

    /// From now on, losing the terminal or the reader of the output does not end the process. Call `exitIfOutputFailed` last.
    static func outliveTerminal() {
        for number in [SIGHUP, SIGPIPE] { signal(number, SIG_IGN) }
        continuesWithoutOutput.store(true, ordering: .relaxed)
    }

    static func write(_ text: String) {
        write(verbatim: wrapped(text, for: STDOUT_FILENO))
    }

    /// For a file's contents, in which a line break has a meaning.
    static func write(verbatim text: String) {
        write(Array(text.utf8))
    }

    static func write(_ bytes: [UInt8]) {
        guard !write(bytes, to: STDOUT_FILENO) else { return }
        outputError.store(errno, ordering: .relaxed)
        if !continuesWithoutOutput.load(ordering: .relaxed) { exitIfOutputFailed() }
    }

    /// Truncated output must not be mistaken for complete.
    static func exitIfOutputFailed() {
        guard case let code = outputError.load(ordering: .relaxed), code != 0 else { return }
        remark("cannot write to standard output: \(String(cString: strerror(code)))")
        exit(74)
    }

    /// Writes a line to standard error, keeping standard output clean for the result.
    static func remark(_ text: String) {
        remark(verbatim: wrapped(text, for: STDERR_FILENO))
    }

    static func remark(verbatim text: String) {
        write(Array((text + "\n").utf8), to: STDERR_FILENO)
    }

    /// Whether writing to this path would mix with standard output, as with /dev/stdout.
    static func isStandardOutput(_ path: String) -> Bool {
        var file = stat()
        var output = stat()
        return stat(path, &file) == 0 && fstat(STDOUT_FILENO, &output) == 0
            && (file.st_dev, file.st_ino) == (output.st_dev, output.st_ino)
    }

    static var isTerminal: Bool { isatty(STDOUT_FILENO) == 1 }

    /// The terminal's width, 80 if unknown; `nil` for a pipe or a file.
    static var width: Int? {
        isTerminal ? columns(of: STDOUT_FILENO) ?? 80 : nil
    }

    private static func columns(of descriptor: CInt) -> Int? {
        var size = winsize()
        return ioctl(descriptor, UInt(TIOCGWINSZ), &size) == 0 && size.ws_col > 0 ? Int(size.ws_col) : nil
    }

    /// A terminal without a size is read by a program, as under `ssh -tt`, so its lines stay whole like those of a pipe.
    private static func wrapped(_ text: String, for descriptor: CInt) -> String {
        columns(of: descriptor).map { LineWrapper(width: $0).wrap(text) } ?? text
    }

    @discardableResult
    private static func write(_ bytes: [UInt8], to descriptor: CInt) -> Bool {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return false }
            rest = rest.dropFirst(count)
        }
        return true
    }
}
