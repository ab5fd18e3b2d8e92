import AdminModel
import ArgumentParser

/// `gotunnelctl cluster`.
struct ClusterCommands: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Bootstrap a cluster, change voters, rotate its secret.",
        discussion: """
            Controllers with the same list of peers bootstrap their cluster automatically once all of them are up. \
            Voters are changed one at a time; a majority of them has to be up.
            """,
        subcommands: [Initialise.self, Add.self, Remove.self, Transfer.self, Migrate.self, RotateSecret.self])

    /// `gotunnelctl cluster init`.
    struct Initialise: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "init", abstract: "Bootstrap the cluster from the controllers connected now.",
            discussion: """
                Needed only if some configured peers are not up yet. Run it once, on one controller: two clusters that were \
                bootstrapped separately cannot be merged. The other peers are added when they connect.

                With etcd, this also writes this server's copy of the cluster to a prefix that has lost its data.
                """)

        @OptionGroup var connection: Connection
        @OptionGroup var consent: Consent

        func run() async throws {
            if consent.canAsk, case .server(let status) = try await connection.client.status(), status.role != .single,
                status.cluster == nil
            {
                Console.warn(
                    "this starts an empty cluster. Every worker of an earlier one must join again; gotunnelctl restore keeps them."
                )
                try Console.confirm("Continue?")
            }
            report(try await connection.client.administer(.bootstrap))
        }
    }

    /// `gotunnelctl cluster add`.
    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Make a controller a voter.",
            discussion: """
                It must be connected to the leader (see gotunnelctl nodes). This also readmits a voter that lost its \
                state directory.
                """)

        @OptionGroup var connection: Connection

        @Argument(help: "The controller's name.")
        var server: String

        func run() async throws {
            report(try await connection.client.administer(.add(voter: server)))
        }
    }

    /// `gotunnelctl cluster remove`.
    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Take a controller's vote.",
            discussion:
                "It can keep serving workers, but no longer counts towards the majority. To retire the machine, use gotunnelctl remove."
        )

        @OptionGroup var connection: Connection

        @Argument(help: "The controller's name.")
        var server: String

        func run() async throws {
            report(try await connection.client.administer(.remove(voter: server)))
        }
    }

    /// `gotunnelctl cluster transfer`.
    struct Transfer: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Transfer leadership to another voter.",
            discussion: "New mapped ports, invitations, revocations and settings wait for a leader. Traffic does not.")

        @OptionGroup var connection: Connection

        @Argument(help: "The new leader's name; by default any voter.")
        var server: String?

        func run() async throws {
            report(try await connection.client.administer(.transfer(to: server)))
        }
    }

    /// `gotunnelctl cluster migrate`.
    struct Migrate: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Move the running cluster to the other engine.",
            discussion: """
                Streams go on, and every port and enrolled worker is kept. Run it once, on any server; it is safe to repeat. \
                Before moving to etcd, set server.cluster.engine: etcd and server.cluster.etcd on every server, and reload.
                """)

        @OptionGroup var connection: Connection

        @Argument(help: "The engine to move to.")
        var engine: MigrateRequest.Engine

        func run() async throws {
            report(try await connection.client.administer(.migrate(to: engine)))
        }
    }

    /// `gotunnelctl cluster rotate-secret`.
    struct RotateSecret: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rotate-secret", abstract: "Replace the cluster secret, and lock out removed controllers.",
            discussion: """
                Only the voters get the new secret. Streams go on, and invitations for controllers are cancelled. Run it once, \
                on any voter; it is safe to repeat. A compromised server also knew the workers' keys: see \
                /usr/share/doc/gotunnel/docs/tasks/credentials.md.
                """)

        @OptionGroup var connection: Connection

        @Flag(help: "Also lock out servers that are linked and have never been voters.")
        var force = false

        func run() async throws {
            report(try await connection.client.rotateSecret(force: force))
        }
    }
}

extension MigrateRequest.Engine: ExpressibleByArgument {}
