import Addresses
import ArgumentParser
import Foundation
import Identity
import Settings
import Support

extension CertificateRole: ExpressibleByArgument {}

/// `gotunnelctl pki`.
struct PKI: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pki", abstract: "A small certificate authority, for certificates instead of tokens.",
        subcommands: [Init.self, Issue.self])

    /// `gotunnelctl pki init`.
    struct Init: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Create a CA: ca.crt and ca.key, mode 0600.")

        @Argument(help: ArgumentHelp("The CA's directory; created with mode 0700.", valueName: "dir"), completion: .directory)
        var directory: String

        @Option(help: ArgumentHelp("The cluster's name; part of every certificate.", valueName: "name"))
        var cluster: String

        func run() throws {
            let pki = PKIDirectory(directory)
            try pki.initialise(cluster: cluster, at: Date())
            Console.write("\(PrintableText.clean(pki.authorityCertificate))\n\(PrintableText.clean(pki.authorityKey))\n")
            Console.remark("keep ca.key offline if you can; only pki issue needs it")
        }
    }

    /// `gotunnelctl pki issue`.
    struct Issue: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Issue a certificate and its key, mode 0600.",
            usage: """
                gotunnelctl pki issue --dir <dir> --role <role> --name <name>
                                      [--host <host> ...] [--days <days>]
                """)

        @Option(
            name: .customLong("dir"), help: ArgumentHelp("The CA's directory.", valueName: "dir"), completion: .directory)
        var directory: String

        @Option(help: "The role of the certificate's holder.")
        var role: CertificateRole

        @Option(help: ArgumentHelp("The name of the server or client (RFC 1123).", valueName: "name"))
        var name: String

        @Option(
            name: .customLong("host"),
            help: ArgumentHelp("An additional host name or IP address for the certificate; repeatable.", valueName: "host"))
        var hosts: [String] = []

        @Option(help: ArgumentHelp("How long it is valid, such as 90 or 2y.", valueName: "days"))
        var days: String = "\(CertificateAuthority.issuedDays)"

        func validate() throws { _ = try parsedDays() }

        private func parsedDays() throws -> Int {
            try OptionValue.validated(days, of: "--days", by: .days(1...3_653, example: "90"))
        }

        func run() throws {
            let hosts: [String] = hosts.map { IPAddress(typed: $0)?.description ?? $0.withoutSurroundingSpace.lowercased() }
            let issued = try PKIDirectory(directory)
                .issue(role: role, name: name.lowercased(), hostNames: hosts, at: Date(), validDays: parsedDays())
            Console.write("\(PrintableText.clean(issued.certificate))\n\(PrintableText.clean(issued.key))\n")
            // A certificate expires with its CA, which may be sooner than requested.
            Console.remark("valid until \(issued.expires.formatted(.iso8601))")
            Console.remark("serial \(issued.serial); to revoke it, add that to tls.deny_serials and reload")
        }
    }
}
