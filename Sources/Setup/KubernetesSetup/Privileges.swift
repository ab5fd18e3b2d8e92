import Provisioning
import Settings

/// The drop-in and the kernel modules that one of the two networks needs.
struct Privileges {
    /// The drop-in is `NAME.conf`.
    let name: String
    let dropIn: String
    let modules: KernelModules

    /// Empty without systemd.
    func grant(to role: Role, on machine: Machine) -> [Step] {
        guard machine.usesSystemd else { return [] }
        return [.file(machine.path(self.dropInPath(role, machine)), contents: self.dropIn, mode: 0o644, ifDifferent: .keep)]
            + self.modules.steps(listingAt: machine.path(self.modulesPath(role)))
    }

    /// A drop-in that the operator has changed stays.
    func revoke(from role: Role, on machine: Machine) throws -> [Step] {
        let isOurs = try machine.text(at: self.dropInPath(role, machine)) == self.dropIn
        return ([self.modulesPath(role)] + (isOurs ? [self.dropInPath(role, machine)] : [])).map { .remove(machine.path($0)) }
    }

    private func dropInPath(_ role: Role, _ machine: Machine) -> String {
        "/etc/systemd/system/\(machine.unit(of: role)).service.d/\(self.name).conf"
    }
    private func modulesPath(_ role: Role) -> String { "/etc/modules-load.d/\(role.daemon)-\(self.name).conf" }
}
