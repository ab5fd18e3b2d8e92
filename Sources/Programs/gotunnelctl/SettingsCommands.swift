import AdminClient
import AdminModel
import ArgumentParser
import FoundationEssentials
import Glibc
import Provisioning
import Settings
import StateFiles
import Support

/// `gotunnelctl settings`.
struct SettingsCommands: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "settings", abstract: "Show and change the cluster settings.",
        discussion: """
            The cluster stores services, clients, exposures.ports, exposures.allow_bind, exposures.shared, metrics and \
            redundancy. With the node network, it also stores these under kubernetes:

              allow_ports      further ports that the Nodes admit from the tunnel
              lan_hosts        hosts in the controllers' network that workers reach
              direct_links     whether workers link to each other directly
              pod_ports        whether the ports of host-network pods are admitted
              prefer_networks  networks that a direct link should use
              avoid_networks   networks that it must not use
              isolated_nodes   Nodes without gotunnel that need not reach the workers
              distribution     k3s, rke2, k0s or microk8s, if the Nodes do not tell

            init turns direct_links and pod_ports on, and they stay on until they are set to false.

            A server's own file still counts: its services win, both policies must allow, and its allow_ports are added.
            """,
        subcommands: [Show.self, Edit.self, Apply.self])

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Print the cluster settings.", discussion: "Works without a quorum.")

        @OptionGroup var connection: Connection
        @OptionGroup var output: Output

        func run() async throws {
            if output.json {
                Console.write(try await connection.client.raw("/v1/settings"))
                return
            }
            Console.write(verbatim: SettingsInEffect(try await connection.client.settings()).shown.fileText)
        }
    }

    struct Edit: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Change the cluster settings in $VISUAL or $EDITOR.",
            discussion: """
                Deleting pod_ports or direct_links turns it off. If the settings are invalid, it offers to reopen the editor. \
                Text that is not applied is kept in a file. gotunnelctl settings --help lists the keys.
                """)

        @OptionGroup var connection: Connection
        @OptionGroup var consent: Consent

        func run() async throws {
            let current = try await connection.client.settings()
            let environment = ProcessInfo.processInfo.environment
            let path =
                "\(environment["TMPDIR"] ?? "/tmp")/gotunnel-settings-\(String(UInt64.random(in: 1 ... .max), radix: 36)).yaml"
            try StateFile.write(Array(SettingsInEffect(current).shown.fileText.utf8), to: path, mode: 0o600)
            while true {
                do {
                    try Editor.edit(path, environment: environment)
                    try await SettingsCommands.apply(
                        file: path, over: current, omission: .turnsOff, isDryRun: false, consent, connection.client)
                    unlink(path)
                    return
                } catch {
                    let failure: Failure = Failure(error) ?? Failure("\(error)", exitCode: 1)
                    Console.remark(failure.message)
                    // The question throws for a no.
                    let editsAgain: Bool =
                        error is SettingsError && consent.canAsk && (try? Console.confirm("Edit again?")) != nil
                    if editsAgain { continue }
                    throw Failure(
                        lines: "Your text is in \(path). When it is ready: gotunnelctl settings apply \(path)",
                        exitCode: failure.exitCode)
                }
            }
        }
    }

    struct Apply: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Replace the cluster settings with a file.",
            discussion: """
                Shows the difference and the workers that lose access, and names the servers that have not confirmed it. A \
                file with the revision line of settings show is refused if the settings have changed since. A file without \
                pod_ports or direct_links leaves them as init or you have set them.
                """)

        @Argument(help: "A YAML file.", completion: .file())
        var file: String

        @Flag(help: "Check the file and show the difference, and change nothing.")
        var dryRun = false

        @OptionGroup var consent: Consent
        @OptionGroup var connection: Connection

        func run() async throws {
            try await SettingsCommands.apply(
                file: file, over: connection.client.settings(), omission: .keeps, isDryRun: dryRun, consent, connection.client)
        }
    }

    private static func apply(
        file: String, over current: SettingsDocument, omission: SettingsInEffect.Omission, isDryRun: Bool, _ consent: Consent,
        _ admin: AdminClient
    ) async throws {
        let text = try SettingsLoader.text(of: file, in: ConfigSource.configEnvironment)
        let effect = SettingsInEffect(current)
        var new = SettingsDocument(fileText: text, defaultRevision: current.revision)
        // Emptying the file is how one leaves an editor without a change.
        let isAbandoned: Bool = omission == .turnsOff && text.allSatisfy(\.isWhitespace) && !effect.shown.isBlank
        guard !new.isBlank || current.isBlank, !isAbandoned else {
            throw Failure("\(PrintableText.clean(file)) has no settings; to delete all of them, write {} in it", exitCode: 78)
        }
        if new.text != effect.shown.text {
            _ = try SharedSettings(parsing: text, name: file)
            let completed: (text: String, notes: [String]) = try effect.completing(new.text, omission: omission)
            new.text = completed.text
            for note in completed.notes { Console.remark("note: \(note)") }
        }
        guard new.text != current.text, new.text != effect.shown.text else {
            Console.write("nothing changed\n")
            return
        }
        guard new.revision == current.revision else {
            throw Failure(
                "\(PrintableText.clean(file)) is based on revision \(new.revision), but the settings are now at \(current.revision): "
                    + "merge it with gotunnelctl settings show, or delete its revision line to overwrite them", exitCode: 69)
        }
        for line in LineDiff.lines(from: effect.shown.text, to: effect.showing(new.text)) {
            Console.write(verbatim: PrintableText.clean(line, limit: 1_000) + "\n")
        }
        let losses: [String] = try await admin.preview(new).messages
        for loss in losses { Console.warn(loss) }
        guard !isDryRun else { return }
        if !losses.isEmpty, consent.canAsk { try Console.confirm("Apply anyway?") }
        report(try await admin.apply(new))
    }
}
