import Foundation
import Provisioning
import TestKit
import Testing

@Suite struct SetupProcedureTests {
    struct Story: Sendable, CustomTestStringConvertible {
        let testDescription: String
        /// Nil for a new machine.
        let earlier: Command?
        let command: Command
    }

    static let newWorker = Story(testDescription: "a new worker", earlier: nil, command: .join(token: "one"))
    static let dialledWorker = Story(
        testDescription: "a dialled worker", earlier: nil, command: .join(token: "one", dialledAt: 17_100))
    static let newToken = Story(testDescription: "a new token", earlier: .join(token: "one"), command: .join(token: "two"))
    static let stories: [Story] = [
        Story(testDescription: "a first controller", earlier: nil, command: .initialise(port: 17_000)),
        Story(testDescription: "a controller moves", earlier: .initialise(port: 17_000), command: .initialise(port: 8_443)),
        Self.newWorker,
        Self.dialledWorker,
        Self.newToken,
        Story(testDescription: "a new proxy", earlier: .join(token: "one"), command: .joinAgain(proxy: "http://192.0.2.2:3128")),
    ]

    static let mistakes: [Story] = [
        Story(
            testDescription: "a taken port", earlier: .initialise(port: 17_000), command: .initialise(port: FakeMachine.takenPort)
        ),
        Story(testDescription: "a dead proxy", earlier: .join(token: "one"), command: .joinAgain(proxy: FakeMachine.deadProxy)),
    ]

    private func onMachine<Result>(of story: Story, _ body: (FakeMachine) async throws -> Result) async throws -> Result {
        try await TemporaryFolder.with { folder in
            let target = FakeMachine(story.command.role, root: folder.path)
            try await story.earlier?.run(on: target)
            return try await body(target)
        }
    }

    private func steps(of story: Story) async throws -> [String] {
        try await self.onMachine(of: story) { target in
            try? await story.command.run(on: target)
            return target.steps
        }
    }

    @Test func theOrderOfANewToken() async throws {
        #expect(
            try await self.steps(of: Self.newToken) == [
                "write /etc/gotunnel/client.joining", "enrol", "first", "create /etc/gotunnel/secrets",
                "write /etc/gotunnel/secrets/worker-token", "write /etc/gotunnel/client.yaml", "before", "open only []",
                "write /etc/gotunnel/client.setup", "enable gotunnel-client", "start gotunnel-client",
                "wait until m1 is connected",
                "revoke the old token", "remove /etc/gotunnel/client.joining", "after", "try", "last",
            ])
    }

    @Test(arguments: stories, [FakeMachine.Fault.failure, .interruption, .kill])
    func whereverItEndsTheMachineIsKeptAndARepetitionFinishes(story: Story, fault: FakeMachine.Fault) async throws {
        for (index, step) in try await self.steps(of: story).enumerated() {
            try await self.onMachine(of: story) { target in
                await #expect(throws: (any Error).self, "\(step)") {
                    try await story.command.run(on: target, fault: (fault, index))
                }
                if story.earlier != nil, fault != .kill { #expect(target.isReachable, "\(step)") }

                try await story.command.run(on: target)
                let files: Installation = try target.files
                let state: FakeMachine.State = target.state.withLock { $0 }
                #expect(target.isReachable && target.steps.last == "last", "\(step)")
                #expect(state.running?.configuration == files.configuration && state.running?.secret == files.secret, "\(step)")
                #expect(files.pendingJoin == nil && state.validTokens.isSubset(of: [files.secret ?? ""]), "\(step)")
            }
        }
    }

    private static let firstSetups: [Story] = Self.stories.filter { $0.earlier == nil }

    /// The paths of the files on the machine.
    private func files(on target: FakeMachine) throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: target.machine.root).filter {
            FileManager.default.contents(atPath: "\(target.machine.root)/\($0)") != nil
        }
    }

    @Test(arguments: firstSetups)
    func whereverAFirstSetupEndsLeaveRemovesIt(story: Story) async throws {
        for (index, step) in try await self.steps(of: story).enumerated() {
            try await self.onMachine(of: story) { target in
                try? await story.command.run(on: target, fault: (.kill, index))
                let existing: Installation = try target.files.asIfFinished
                if try LeavePlan.isNeeded(existing) {
                    let plan =
                        existing.role == .client
                        ? LeavePlan(worker: existing, revoke: nil)
                        : try LeavePlan(controller: existing, status: nil, force: false)
                    target.beginCommand(fault: nil)
                    try await target.run(plan.steps(), reportingTo: FakeOperator())
                }
                #expect(try self.files(on: target) == [], "\(step)")
            }
        }
    }

    @Test(arguments: firstSetups)
    func whereverAFirstSetupEndsACorrectedOneWorks(story: Story) async throws {
        let corrected: Command = story.command.role == .server ? .initialise(port: 8_443) : .join(token: "two", dialledAt: 8_443)
        for (index, step) in try await self.steps(of: story).enumerated() {
            try await self.onMachine(of: story) { target in
                try? await story.command.run(on: target, fault: (.kill, index))
                try await corrected.run(on: target)
                #expect(try target.isReachable && target.files.configuration?.contains(":8443") == true, "\(step)")
                #expect(try self.files(on: target).allSatisfy { !$0.contains(".saved") }, "\(step)")
            }
        }
    }

    @Test(arguments: mistakes)
    func aMistakeIsUndoneAndCtrlCStrandsNothing(story: Story) async throws {
        let count: Int = try await self.steps(of: story).count
        for index in 0...count {
            try await self.onMachine(of: story) { target in
                let before: Installation = try target.files
                await #expect(throws: (any Error).self) { try await story.command.run(on: target, fault: (.interruption, index)) }
                #expect(target.isReachable, "after \(target.steps)")
                #expect(try target.files.configuration == before.configuration && target.files.record == before.record)
            }
        }
    }

    @Test func aWaitThatTimesOutShowsTheDaemonsOwnError() async throws {
        let story: Story = Self.newWorker
        try await self.onMachine(of: story) { target in
            target.state.withLock { $0.exitsAfterStart = true }
            let error = await #expect(throws: SetupError.self) { try await story.command.run(on: target) }
            #expect(error?.description.contains("gotunnel-client has ended (all servers refused it)") == true)
        }
    }

    @Test func afterAFailedTrialNothingDependsOnTheDaemonButTheWayInIsOpened() async throws {
        try await self.onMachine(of: Self.newWorker) { target in
            target.state.withLock { $0.failsTrial = true }
            let error = await #expect(throws: SetupError.self) { try await Self.newWorker.command.run(on: target) }
            #expect(target.steps.suffix(2) == ["try", "rescue"])
            #expect(error?.kind == .unavailable && error?.description.hasSuffix("go back with gotunnelctl leave") == true)
        }
    }

    @Test func aDeclinedQuestionDoesNotUseUpTheInvitationButADeclinedOfferGoesOn() async throws {
        try await self.onMachine(of: Self.dialledWorker) { target in
            let asking = Command.join(token: "one", dialledAt: 17_100, checks: [.confirm(question: "Go on?", details: "")])
            await #expect(throws: SetupError.cancelled) { try await asking.run(on: target) }
            #expect(target.steps == ["Go on?"])
            let change = Step.task("change") { throw SetupError(.unavailable, "it ran") }
            try await Command.join(
                token: "one", checks: [.offer(change, question: "Change?", details: "", otherwise: "declined")]
            ).run(on: target)
        }
    }

    @Test func aRefusedJoinClosesThePortThatWasOpenedForIt() async throws {
        let story: Story = Self.dialledWorker
        let index: Int = try #require(try await self.steps(of: story).firstIndex(of: "enrol"))
        try await self.onMachine(of: story) { target in
            await #expect(throws: SetupError.self) { try await story.command.run(on: target, fault: (.failure, index)) }
            #expect(target.steps.first == "open only [17100]" && target.state.withLock { $0.openPorts.isEmpty })
        }
    }
}
