import Settings

extension Expectation {
    /// The spelling in scenario files.
    package var key: String {
        switch self {
        case .failed(let kind, _): "failed_\(kind.rawValue)"
        case .slowest(let kind, _): "slowest_\(kind.rawValue)"
        case .p99(let kind, _): "p99_\(kind.rawValue)"
        case .longestSilence: "longest_silence"
        case .latestEvent: "latest_event"
        case .broken: "broken"
        case .recovered: "recovered"
        case .slowestOverMedian: "slowest_new_over_median"
        case .affectedStreams: "affected_streams"
        case .handoff: "handoff"
        case .dialHedges: "dial_hedges"
        case .noDeaths: "deaths"
        case .deathDetected: "death_detected"
        case .failover: "failover"
        case .leaderless: "leaderless"
        case .noFalseDeath: "false_deaths"
        case .oneLeaderAtATime: "leaders"
        case .portsKept: "ports"
        case .newPorts: "new_ports"
        case .outageReported: "etcd_outage_reported"
        case .agreement: "agreement"
        case .restartedWithin: "restarted_within"
        case .openFiles: "open_files"
        case .memory: "memory"
        case .noHarm: "no_harm"
        case .oneLeaderPerTerm: "one_leader_per_term"
        case .allAlive: "all_alive"
        case .cleanLogs: "clean_logs"
        case .streamsGoOn: "streams_go_on"
        }
    }

    /// Key and value, such as `slowest_new: 300ms`; only the key for those that are always checked.
    package var line: String {
        switch self {
        case .failed(_, let count), .broken(let count): "\(self.key): \(count.text)"
        case .slowest(_, let time), .p99(_, let time), .longestSilence(let time), .latestEvent(let time), .recovered(let time),
            .leaderless(let time), .agreement(let time), .restartedWithin(let time), .slowestOverMedian(let time),
            .deathDetected(let time), .failover(let time), .newPorts(let time), .outageReported(let time):
            "\(self.key): \(DurationText.format(time))"
        case .affectedStreams(let fate): "\(self.key): \(fate.text)"
        case .handoff(let capacity): "\(self.key): \(capacity.map(String.init) ?? "all")"
        case .dialHedges(let share): "\(self.key): \(Count.share(share).text)"
        case .noFalseDeath, .noDeaths: "\(self.key): none"
        case .oneLeaderAtATime: "\(self.key): one_at_a_time"
        case .portsKept: "\(self.key): kept"
        case .openFiles(let number): "\(self.key): \(number)"
        case .memory(let bytes): "\(self.key): \(ByteSize.format(bytes))"
        case .noHarm, .oneLeaderPerTerm, .allAlive, .cleanLogs, .streamsGoOn: self.key
        }
    }
}

extension Expectation.Count {
    var text: String {
        switch self {
        case .atMost(let number): "\(number)"
        case .share(let share): "\((share * 10_000).rounded() / 100)%"
        case .perFault(let number): "\(number) per fault"
        case .inFlight: "in_flight"
        }
    }
}
