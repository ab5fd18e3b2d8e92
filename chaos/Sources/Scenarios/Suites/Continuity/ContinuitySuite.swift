/// `gotunnel-chaos continuity`: what new and established connections notice when their server fails.
package enum ContinuitySuite {
    package static func experiments(streams: Int, clients: Int) -> [Experiment] {
        let longStreams = "streams: {count: \(streams)}"
        func cut(_ name: String, _ title: String, _ fault: String) -> Experiment {
            self.experiment(
                name, title, topology: "network: namespaces", longStreams, fault: "\(fault), at: 2s, for: 12s",
                expect: "failed_new: in_flight, slowest_new: 300ms, affected_streams: survive")
        }
        return [
            self.experiment(
                "none", "no fault", longStreams, fault: nil,
                expect: "failed_new: 0, slowest_new_over_median: 50ms, affected_streams: survive"),
            self.experiment(
                "kill", "SIGKILL of the active server", longStreams, fault: "do: kill, who: active, at: 2s, for: 12s",
                expect: "failed_new: in_flight, slowest_new_over_median: 50ms, affected_streams: reset within 1s"),
            self.experiment(
                "stop", "SIGSTOP for 10 s, then SIGCONT", longStreams, fault: "do: stop, who: active, at: 2s, for: 10s",
                expect: "failed_new: in_flight, slowest_new: 300ms, affected_streams: survive or reset within 10s"),
            cut("cut", "silent cut, both ways", "do: cut, between: [worker-1, active]"),
            cut("cut-there", "silent cut, client to server", "do: cut_one_way, between: [worker-1, active]"),
            cut("cut-back", "silent cut, server to client", "do: cut_one_way, between: [active, worker-1]"),
            self.experiment(
                "resets", "link reset 5 times a second", topology: "proxied: true", longStreams,
                fault: "do: reset, between: [worker-1, initially active], first: 4s, every: 200ms",
                expect: "failed_new: 0, slowest_new_over_median: 50ms, affected_streams: survive"),
            self.experiment(
                "apiserver", "SIGKILL of its apiserver", longStreams, fault: "do: kill, who: active apiserver, at: 2s, for: 8s",
                expect: "failed_new: in_flight, affected_streams: end within 1s"),
            // The drain starts 5 s after the streams, so some of them finish before its deadline and some do not.
            self.experiment(
                "drain", "drain with drain_timeout 10 s", topology: "server: [\"drain_timeout: 10s\"]",
                "streams: {count: \(streams), finish_after: 8s..26s}", fault: "do: drain, who: active, at: 2s, for: 12s",
                expect: "failed_new: 0, affected_streams: finish or reset after 9500ms"),
            self.experiment(
                "all", "all servers down for 3 s", fault: "do: kill, who: all servers, at: 2s, for: 3s",
                expect: "failed_new: in_flight"),
            self.experiment(
                "slow-backend", "backend behind 500 ms, hedge_dial",
                topology: """
                    network: namespaces, apiserver_delay: 500ms, \
                    service: ["hedge_dial: true", "health: {type: tcp, interval: 60s, timeout: 5s}"]
                    """, fault: nil, expect: "failed_new: 0, dial_hedges: 5%"),
            Experiment(name: "fleet", title: "\(clients) clients lose one of three servers at once") { context in
                try await FleetExperiment(clients: clients).run(context)
            },
        ]
    }

    /// An inconclusive run is repeated this often.
    private static let retries = 2

    private static func experiment(
        _ name: String, _ title: String, topology: String = "network: loopback", _ streams: String = "", fault: String?,
        expect: String
    ) -> Experiment {
        let yaml = """
            title: \(title)
            topology: {servers: 3, clients: 1, \(topology)}
            \(ExperimentContext.traffic(new: 100))
            \(streams)
            duration: 14s
            settle: 3s
            \(fault.map { "faults: [{\($0)}]" } ?? "")
            expectations: {\(expect)}
            """
        return Experiment(name: name, title: title, rootOnlyPart: topology.contains("namespaces") ? name : nil, scenarios: [yaml])
        {
            context in
            var voided = 0
            while true {
                let attempt = context.attempt(voided + 1)
                let result = try await attempt.run(yaml)
                let outcome = ContinuityOutcome(
                    name: name, title: title, judgement: .init(result), voided: voided, folder: attempt.directory)
                guard outcome.isInconclusive, voided < self.retries else { return outcome }
                voided += 1
                context.log("repeating")
            }
        }
    }
}
