import Glibc
import Identity
import Intercept
import Logging
import Settings

/// The file `intercepting` in the state directory says that this client may have rules in the kernel, and with which mark and
/// routing table. Rules outlast a crash and a restart; if the configuration has changed meanwhile, nothing else would remove them.
struct InterceptMarker: Sendable {
    private let path: String

    init(directory: String) { self.path = "\(directory)/intercepting" }

    /// Removes the rules of an earlier process unless they fit `settings`, and records these.
    /// - Parameter settings: nil if interception is off.
    func replace(with settings: ClientKubernetesSettings?, logger: Logger) {
        let wanted = settings.map { "\($0.mark) \($0.routeTable)\n" }
        let found = (try? StateFile.read(self.path, as: .open))?.text
        guard found != wanted else { return }
        if let numbers = found?.split(whereSeparator: \.isWhitespace).compactMap({ UInt32($0) }), numbers.count == 2 {
            var old = ClientKubernetesSettings()
            (old.mark, old.routeTable) = (numbers[0], Int(numbers[1]))
            do { try KernelRules(old, hasIPv6: TransparentSocket.hasIPv6).remove() } catch {
                logger.warning(
                    "cannot remove the previous process's interception rules",
                    metadata: ["reason": "\(error)", "mend": "nft delete table \(InterceptRules.table)"])
            }
        }
        self.clear()
        // A full disk must not keep a node from reaching its apiserver.
        if let wanted { try? StateFile.write(Array(wanted.utf8), to: self.path, mode: 0o600) }
    }

    func clear() { unlink(self.path) }
}
