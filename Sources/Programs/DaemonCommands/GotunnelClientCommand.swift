import ArgumentParser
import Daemon
import Foundation
import Settings
import Support
import TLSProviders
import TunnelClient
import TunnelWire

package struct GotunnelClientCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "gotunnel-client",
        abstract: "Connects to tunnel servers, forwards to their services, exposes local ports.",
        discussion: """
            Without --config the configuration is $GOTUNNEL_CONFIG, ./config.yaml or \
            /etc/gotunnel/config.yaml, whichever exists first.

            SIGHUP reloads the configuration, SIGTERM stops.
            `gotunnelctl config example client` prints a configuration to start from.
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
        let protection = BootProtection(role: .client, configuration: self.config)
        guard !self.protect else { return try protection.run() }
        let program = DaemonProgram<ClientSettings>(name: "gotunnel-client", handoffKinds: GotunnelClient.handoffKinds) {
            path, configEnvironment throws(SettingsError) in
            try SettingsLoader.loadClient(path: path, in: configEnvironment)
        } validate: { loaded, configEnvironment, check in
            let validate = check == .start ? GotunnelClient.checkStart : GotunnelClient.checkFiles
            try validate(loaded.settings, configEnvironment)
        } make: { loaded, configEnvironment, inheritedState, logger in
            try await GotunnelClient.make(
                loaded, configEnvironment: configEnvironment, inheritedState: inheritedState, logger: logger)
        }
        let code = await program.run(
            configuration: self.config, check: self.checkStart ? .start : self.check ? .configuration : nil,
            environment: ProcessInfo.processInfo.environment)
        if code != 0, !self.check, !self.checkStart { protection.runAfterFailure() }
        throw ExitCode(code)
    }
}
