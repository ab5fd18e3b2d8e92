import Testing
import TunnelPackets

@Suite struct WorkerSwitchTests {
    @Test func onlyItsOwnAddressReceives() {
        let device = Recorder()
        let worker = WorkerSwitch(device: device)
        worker.receive([packet(to: 2)])
        worker.address = 2
        worker.receive([packet(to: 2), packet(to: 3)])
        #expect(device.runs == [[packet(to: 2)]])
    }

    @Test func aDirectLinkCarriesOnlyItsOwnersPackets() {
        let device = Recorder()
        let worker = WorkerSwitch(device: device)
        worker.address = 2
        worker.receive([packet(from: 9, to: 2), packet(from: 1, to: 3), packet(from: 1, to: 2)], from: 1)
        #expect(device.runs == [[packet(from: 1, to: 2)]])
    }

    @Test func aSilentDirectLinkYieldsToAServer() {
        let direct = Recorder()
        let server = Recorder()
        let worker = WorkerSwitch(device: Recorder())
        worker.carriers = [(server, [7])]
        worker.directLinks = [2: direct]
        worker.send([packet(to: 2), packet(to: 3)])
        direct.fitness = .silent
        worker.send([packet(to: 2)])
        #expect(direct.runs == [[packet(to: 2)]])
        #expect(server.runs == [[packet(to: 3)], [packet(to: 2)]])
    }

    @Test func aControllersOwnLinkIsTakenWhileItAnswers() {
        let links = [Recorder(), Recorder()]
        let worker = WorkerSwitch(device: Recorder())
        worker.carriers = [(links[0], [7]), (links[1], [8])]
        worker.send([packet(to: 7), packet(to: 8)])
        links[0].fitness = .silent
        worker.send([packet(to: 7)])
        #expect(links[0].runs == [[packet(to: 7)]])
        #expect(links[1].runs == [[packet(to: 8)], [packet(to: 7)]])
    }
}
