import Testing

@testable import TunnelSession

/// The usual limits are scaled down to less than half of what a path of 100 Mbit/s and 400 ms holds.
@Suite struct LongPathTests {
    private func path(roundTrip: Int = 400, memory: Int = 16 << 20, growsReplayBuffer: Bool = true) throws -> QueuedPath {
        var path = try QueuedPath(megabits: 100, roundTrip: roundTrip) {
            ($0.maximumStreamWindow, $0.windowGrowth, $0.replayBuffer) = (1 << 20, 2 << 20, 2 << 20)
            $0.growsReplayBuffer = growsReplayBuffer
        }
        for side in 0..<2 { path.sessions[side].longPathMemory = memory }
        try path.run(seconds: 12)
        return path
    }

    @Test func oneStreamFillsIt() throws {
        var path = try self.path()
        let share = try path.run(seconds: 2)[0].share
        #expect(share > 0.95)
    }

    @Test func aShortPathGetsNoMoreThanUsual() throws { #expect(try self.path(roundTrip: 10).sessions[1].windowGrowth < 1 << 20) }

    @Test func windowsStayWithinTheirMemory() throws {
        let growth = try self.path(memory: 3 << 20).sessions[1].windowGrowth
        #expect(growth > 2 << 20 && growth <= 3 << 20)
    }

    @Test func aConfiguredReplayBufferIsKept() throws {
        var path = try self.path(growsReplayBuffer: false)
        #expect(try path.run(seconds: 2)[0].share < 0.45)
    }
}
