import ArgumentParser
import Daemon
import Foundation
import ServerFiles
import Settings
import Support
import TLSProviders
import TunnelServer
import TunnelWire

package struct GotunnelServerCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "gotunnel-server",
        abstract: "Accepts tunnel clients and offers them services on this network.",
        discussion: """
            Without --config the configuration is $GOTUNNEL_CONFIG, ./config.yaml or \
            /etc/gotunnel/config.yaml, whichever exists first.

            SIGHUP reloads the configuration, SIGTERM drains and stops.
            `gotunnelctl config example server` prints a configuration to start from.
            """,
        version: "\(Version.current)\n\(TLSProviderName.versions)")

    @Option(name: .shortAndLong, help: ArgumentHelp("The configuration file.", valueName: "file"))
    var config: String?

    @Flag(help: "Validate the configuration and exit.")
    var check = false

    @Flag(help: BootProtection.help)
    var protect = false

    /// The preflight check that a running process uses before a live upgrade.
    @Flag(help: .hidden)
    var checkStart = false

    @Flag(help: .hidden)
    var handoffFormats = false

    package init() {}

    package func run() async throws {
        guard !self.handoffFormats else {
            print(Faults.isOn(.otherFormat) ? "" : HandoffFormat.range)
            return
        }
        let protection = BootProtection(role: .server, configuration: self.config)
        guard !self.protect else { return try protection.run() }
        let program = DaemonProgram<ServerSettings>(name: "gotunnel-server", handoffKinds: GotunnelServer.handoffKinds) {
            path, configEnvironment throws(SettingsError) in
            try SettingsLoader.loadServer(path: path, in: configEnvironment)
        } validate: { loaded, configEnvironment, check in
            let validate = check == .start ? StartupCheck.start : StartupCheck.files
            try validate(loaded.settings, configEnvironment)
        } mayFollow: { settings in
            try await OutdatedMachines.expectNone(askingAt: settings.admin.socket)
        } make: { loaded, configEnvironment, inheritedState, logger in
            try await GotunnelServer.make(
                loaded, configEnvironment: configEnvironment, inheritedState: inheritedState, logger: logger)
        }
        let code = await program.run(
            configuration: self.config, check: self.checkStart ? .start : self.check ? .configuration : nil,
            environment: ProcessInfo.processInfo.environment)
        if code != 0, !self.check, !self.checkStart { protection.runAfterFailure() }
        throw ExitCode(code)
    }
}
