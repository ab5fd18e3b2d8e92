extension FaultAction {
    /// The spelling in scenario files.
    package var name: String {
        switch self {
        case .kill: "kill"
        case .killWithDisk: "kill_and_lose_disk"
        case .stop: "stop"
        case .restart: "restart"
        case .upgrade: "upgrade"
        case .drain: "drain"
        case .move: "move"
        case .reboot: "reboot"
        case .reset: "reset"
        case .cut: "cut"
        case .cutOneWay: "cut_one_way"
        case .cutFromEtcd: "cut_from_etcd"
        case .ring: "ring"
        case .flap: "flap"
        case .loss: "loss"
        case .rate: "rate"
        case .delay: "delay"
        case .starve: "starve"
        case .exhaustFiles: "exhaust_files"
        case .fillDisk: "fill_disk"
        case .clock: "clock"
        case .hang: "hang"
        case .rotateToken: "rotate_token"
        case .changeAccess: "change_access"
        case .replaceVoter: "replace_voter"
        case .dropFleet: "drop_fleet"
        }
    }

    /// Whether the victim is unavailable to the others meanwhile.
    package var makesUnavailable: Bool {
        switch self {
        case .kill, .killWithDisk, .stop, .restart, .upgrade, .drain, .reboot, .cut, .cutOneWay, .flap, .starve, .exhaustFiles,
            .fillDisk, .clock, .hang, .replaceVoter:
            true
        case .move, .reset, .ring, .loss, .rate, .delay, .rotateToken, .changeAccess, .dropFleet, .cutFromEtcd: false
        }
    }

    /// Whether it acts on the network, which requires network namespaces.
    package var isNetworkFault: Bool {
        switch self {
        case .cut, .cutOneWay, .ring, .flap, .loss, .rate, .delay, .reset: true
        default: false
        }
    }
}

extension Target {
    /// The spelling in scenario files.
    package var name: String {
        switch self {
        case .named(let name): name
        case .anyServer: "any server"
        case .anyClient: "any client"
        case .anyApiserver: "any apiserver"
        case .eachServer: "each server"
        case .eachClient: "each client"
        case .eachApiserver: "each apiserver"
        case .eachPeer: "each peer"
        case .allServers: "all servers"
        case .allClients: "all clients"
        case .allApiservers: "all apiservers"
        case .leader: "leader"
        case .follower: "follower"
        case .active: "active"
        case .activeApiserver: "active apiserver"
        case .initiallyActive: "initially active"
        case .everyone: "everyone"
        case .etcdLeader: "etcd leader"
        case .etcdMajority: "etcd majority"
        }
    }

    /// Every target except `named`.
    package static let words: [Target] = [
        .anyServer, .anyClient, .anyApiserver, .eachServer, .eachClient, .eachApiserver, .eachPeer, .allServers, .allClients,
        .allApiservers, .leader, .follower, .active, .activeApiserver, .everyone, .initiallyActive, .etcdLeader, .etcdMajority,
    ]
}
