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
