import TestKit

/// Keeps incrementing the ticker config map, bypassing the tunnel, through whichever apiserver responds.
struct KubectlTicker: Sendable {
    private let plane: ControlPlane

    init(_ plane: ControlPlane) { self.plane = plane }

    /// Creates the ticker and the blocks.
    func createObjects() async throws {
        guard let first = self.plane.layout.apiservers.first else { throw TestError("there is no apiserver") }
        let file = self.plane.layout.file("objects.yaml")
        try KubectlObjects.manifest.write(toFile: file, atomically: true, encoding: .utf8)
        let command = first.host.command(self.plane.kubectl(first.name).create(file))
        if let failure = await ProgramCaller().call(command, within: .seconds(60)).failure {
            throw TestError("kubectl create: \(failure)")
        }
    }

    /// Ticks about once a second until the task is cancelled.
    func run() async {
        var number = 0
        await repeatedly(pausing: .seconds(1)) {
            number += 1
            await self.write(number)
        }
    }

    /// Retries the identical patch, which is a no-op if an attempt succeeded without a response.
    private func write(_ number: Int) async {
        let time = monotonicSeconds()
        while !Task.isCancelled {
            for apiserver in self.plane.layout.apiservers where self.plane.isRunning(apiserver.name) {
                let command = apiserver.host.command(self.plane.kubectl(apiserver.name).tick(number, at: time))
                if await ProgramCaller().call(command, within: .seconds(7)).failure == nil { return }
            }
            try? await Task.sleep(for: .milliseconds(100))
        }
    }
}
