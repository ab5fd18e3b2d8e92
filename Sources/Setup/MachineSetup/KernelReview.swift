import Netlink
import Provisioning
import Settings

/// What a kernel turned out to lack.
package struct KernelFacts: Sendable {
    let missing: [KernelFeature]
    /// The running kernel's release, if only other releases have modules on the disk.
    let releaseWithoutModules: String?

    package init(missing: [KernelFeature], releaseWithoutModules: String? = nil) {
        self.missing = missing
        self.releaseWithoutModules = releaseWithoutModules
    }
}

/// Decides whether a machine's kernel will do for what is about to be set up. Pure.
struct KernelReview {
    private let existing: Installation
    private let hasPodNetwork: Bool
    private let required: [KernelFeature]
    /// A machine that has run without one of these goes on as it did.
    private let requiredBefore: [KernelFeature]

    init(_ record: SetupRecord, over existing: Installation) {
        self.existing = existing
        self.hasPodNetwork = record.podNetwork != nil
        self.required = Self.needs(of: record, on: existing)
        self.requiredBefore = existing.record.map { Self.needs(of: $0, on: existing) } ?? []
    }

    var featuresToTry: [KernelFeature] { KernelFeature.allCases.filter(self.required.contains) }

    /// Throws if the setup cannot work.
    func warnings(given facts: KernelFacts) throws(SetupError) -> [String] {
        let needed: [KernelFeature] = facts.missing.filter(self.required.contains)
        guard !needed.isEmpty else { return [] }
        let isForPods: Bool = self.hasPodNetwork && needed.allSatisfy(KernelFeature.diversion.contains)
        let user: String = isForPods ? "the pod network" : "a Kubernetes \(self.existing.role.machine)"
        let problem = "kernel lacks \(needed.list), which \(user) needs"
        let remedy: String = Self.remedy(for: needed, facts)
        // Files under another root may be meant for another machine.
        guard self.existing.machine.root.isEmpty, !needed.allSatisfy(self.requiredBefore.contains) else {
            return ["This machine's \(problem); \(remedy)."]
        }
        throw SetupError(.unavailable, "nothing was changed: this machine's \(problem); \(remedy), then repeat this command")
    }

    private static func needs(of record: SetupRecord, on existing: Installation) -> [KernelFeature] {
        guard record.kubernetes else { return [] }
        // Invalid settings are reported when the plan is made.
        let isTurnedOff: Bool =
            (try? existing.clientSettings(in: .current(environment: [:])))?.kubernetes?.interceptsApiserver == false
        let intercepts: Bool = existing.role == .client && record.nodeIP == nil && !isTurnedOff
        let pods: [KernelFeature] = record.podNetwork == nil ? [] : KernelFeature.interception
        guard record.nodeNetwork == nil else { return KernelFeature.nodeNetwork + pods }
        return intercepts ? KernelFeature.interception : pods
    }

    private static func remedy(for features: [KernelFeature], _ facts: KernelFacts) -> String {
        guard features.allSatisfy({ $0.module != nil }) else { return "boot a kernel that was built with that" }
        if let release = facts.releaseWithoutModules {
            return "reboot, because the modules of the running kernel \(release) are gone, as after an upgrade"
        }
        let inContainer: String = features.contains(.tun) ? " (a container needs the device /dev/net/tun)" : ""
        return "install the kernel's further modules, or boot a kernel that has them\(inContainer)"
    }
}
