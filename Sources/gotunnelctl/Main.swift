import ArgumentParser

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#endif

@main
enum Main {
    static func main() async {
        // Exit quietly when the reader closes the pipe (`gotunnelctl streams | head`).
        signal(SIGPIPE, SIG_DFL)
        do {
            var command = try GotunnelCtl.parseAsRoot(Connection.movingLeadingOptions(Array(CommandLine.arguments.dropFirst())))
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
        } catch {
            guard let failure = Failure(error) else { GotunnelCtl.exit(withError: error) }
            Console.remark(failure.message)
            exit(failure.exitCode)
        }
    }
}
