import Glibc
import TestKit
import Testing

extension Integration {
    /// The client under the conditions of a restricted container. The Kubernetes suite runs the image itself.
    @Suite struct ContainerTests {
        /// As PID 1, with a user id that has no passwd entry, with an empty environment, and with nowhere to write.
        @Test(.needsMounting) func aClientRunsOnAReadOnlyFileSystem() async throws {
            let echo = try await TestServer.echo()
            try await TunnelPair.with(TunnelSetup(exposures: ["web": echo.port]), waits: false) { pair in
                let admin = try Ports.free()
                var setup = pair.setup
                setup.client = "admin: {socket: \"\(pair.folder["run/client.sock"])\", addr: \"127.0.0.1:\(admin)\"}"
                try pair.writeClient(setup)
                try await pair.startServer()
                // That user cannot traverse a private home directory to reach the program.
                let script = """
                    read -r stat < /proc/self/stat && echo "$stat" > "$0/stat" && mount -o bind,ro "$0" "$0" &&
                    cd "${1%/*}" && program="./${1##*/}" && shift &&
                    exec unshare --map-user=54321 --map-group=54321 env -i "$program" "$@"
                    """
                try pair.deployment.start(
                    "client", wrapper: ["unshare", "--mount", "--pid", "--kill-child", "sh", "-c", script, pair.folder.path])
                try await eventually("the client to be ready", within: .seconds(20)) {
                    try await AdminAccess.request(port: admin, "/readyz").status == 200
                }
                try await eventually("the mapped port to answer") {
                    try await TestConnection.connect(port: try pair.exposure("web")).use { connection in
                        try await connection.write("a")
                        return try await connection.readText(1) == "a"
                    }
                }
                #expect(try JSON(try await AdminAccess.request(port: admin, "/v1/status").body)["state_in_memory"].bool == true)
                #expect(try pair.client.log.contains("state is kept in memory"))
                #expect(try pair.client.log.contains("gotunnelctl cannot reach this process"))

                // The kernel discards a signal for PID 1 unless that has a handler.
                kill(try #require(pid_t(pair.folder.read("stat").prefix(while: \.isNumber))), SIGTERM)
                #expect(try await pair.client.exit() == .exit(0))
            }
            await echo.stop()
        }
    }
}
