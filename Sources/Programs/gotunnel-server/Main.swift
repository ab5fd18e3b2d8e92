import ArgumentParser
import DaemonCommands

@main
enum Main {
    static func main() async { await GotunnelServerCommand.startDaemon() }
}
