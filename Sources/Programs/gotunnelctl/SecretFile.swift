import Glibc
import Settings
import StateFiles
import Support

/// A file with secrets that the operator names. `-` stands for standard output or input.
struct SecretFile: CustomStringConvertible {
    let path: String

    init(_ path: String) { self.path = path }

    private var isStream: Bool { path == "-" }

    var description: String { isStream ? "standard input" : PrintableText.clean(path) }

    /// What a write would replace. Only a regular file is read: a FIFO or a terminal would wait for input.
    func present(limit: Int) -> [UInt8]? { isStream ? nil : (try? StateFile.read(path, as: .open, maximumSize: limit))?.bytes }

    func read(limit: Int) throws -> [UInt8] {
        guard isStream else {
            do { return try SystemFiles().read(path, limit: limit).bytes } catch {
                throw Failure("\(self): \(error)", exitCode: 64)
            }
        }
        guard isatty(STDIN_FILENO) == 0 else {
            throw Failure("standard input is a terminal; redirect it, or name a file", exitCode: 64)
        }
        var bytes = [UInt8]()
        var chunk = [UInt8](repeating: 0, count: 65_536)
        while case let count = Glibc.read(STDIN_FILENO, &chunk, chunk.count), count != 0 {
            guard count > 0 else { throw Failure("\(self): \(String(cString: strerror(errno)))", exitCode: 64) }
            bytes += chunk.prefix(count)
            guard bytes.count <= limit else { throw Failure("\(self): \(FileError.tooLarge(limit: limit))", exitCode: 64) }
        }
        return bytes
    }

    /// Atomically, and for the owner alone.
    /// - Parameter summary: gets where it went. It is printed apart from the bytes.
    func write(_ bytes: [UInt8], summary: (String) -> String) throws {
        guard !isStream else {
            guard !Console.isTerminal else {
                throw Failure("standard output is a terminal, and this holds secrets; redirect it, or name a file", exitCode: 64)
            }
            // A shell creates the file of a redirection for all to read.
            var output = stat()
            if fstat(STDOUT_FILENO, &output) == 0, output.st_mode & S_IFMT == S_IFREG,
                fchmod(STDOUT_FILENO, output.st_mode & 0o700) != 0
            {
                Console.warn("the file holds secrets, and its mode cannot be changed; make sure that nobody else can read it")
            }
            Console.write(bytes)
            Console.remark(summary("standard output"))
            return
        }
        let isOutput: Bool = Console.isStandardOutput(path)
        try StateFile.write(bytes, toUserPath: path, mode: 0o600)
        if isOutput { Console.remark(summary("\(self)")) } else { Console.write(summary("\(self)") + "\n") }
    }
}
