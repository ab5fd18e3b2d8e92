import Glibc
import Logging
import Netlink
import Settings
import StateFiles

/// The file `intercepting` in the state directory says that this daemon may have rules in the kernel: with which mark and routing
/// table, and for what. Rules outlast a crash and a restart; if the configuration has changed meanwhile, nothing else would
/// remove them.
package struct InterceptMarker: Sendable {
    private let path: String

    package init(directory: String) { self.path = "\(directory)/\(InterceptSettings.markerFile)" }

    /// Removes the rules of an earlier process that do not fit `settings`, and records these.
    /// - Parameter settings: nil if interception is off.
    package func replace(with settings: InterceptSettings?, logger: Logger) {
        let wanted = settings.map {
            "\($0.mark) \($0.routeTable)\($0.includesApiserver ? " apiserver" : "")\($0.includesPods ? " pods" : "")\n"
        }
        // A file that cannot be read is written again.
        let found = (try? StateFile.read(self.path, as: .open))?.text
        guard found != wanted else { return }
        if let old = found.flatMap(Self.parse) {
            do { try Self.remove(old, keeping: settings) } catch {
                let table = old.includesApiserver ? InterceptRules.apiserverTable : InterceptRules.podTable
                logger.warning(
                    "cannot remove the previous process's interception rules",
                    metadata: ["reason": "\(error)", "mend": "nft delete table inet \(table)"])
            }
        }
        self.clear()
        // A full disk must not keep a node from reaching its apiserver, nor must a slow one. The rules end with the machine.
        if let wanted { try? StateFile.write(Array(wanted.utf8), to: self.path, mode: 0o600, isDurable: false) }
    }

    package var exists: Bool { access(self.path, F_OK) == 0 }

    /// Whether the last process has intercepted the apiserver's addresses.
    package var includesApiserver: Bool {
        // Without the file, there are no rules.
        (try? StateFile.read(self.path, as: .open)).flatMap { Self.parse($0.text) }?.includesApiserver ?? false
    }

    /// Removes the rules of a daemon that has ended without doing so. Returns whether there were any.
    package func removeRules() throws(KernelError) -> Bool {
        // Without the file, nothing says which rules are ours.
        guard let old = (try? StateFile.read(self.path, as: .open)).flatMap({ Self.parse($0.text) }) else { return false }
        try Self.remove(old, keeping: nil)
        return true
    }

    package func clear() { unlink(self.path) }

    private static func parse(_ text: String) -> InterceptSettings? {
        let words = text.split(whereSeparator: \.isWhitespace)
        guard words.count >= 2, let mark = UInt32(words[0]), let table = UInt32(words[1]) else { return nil }
        var settings = InterceptSettings(includesApiserver: words.contains("apiserver") || words.count == 2)
        settings.mark = mark
        settings.routeTable = Int(table)
        settings.includesPods = words.contains("pods")
        return settings
    }

    private static func remove(_ old: InterceptSettings, keeping new: InterceptSettings?) throws(KernelError) {
        // Such a kernel has never taken the rules.
        guard KernelFeature.missing(among: KernelFeature.interception).isEmpty else { return }
        guard let new, (new.mark, new.routeTable) == (old.mark, old.routeTable) else {
            try KernelRules(old, hasIPv6: TransparentSocket.hasIPv6).remove()
            return
        }
        var unwanted = old
        unwanted.includesApiserver = old.includesApiserver && !new.includesApiserver
        unwanted.includesPods = old.includesPods && !new.includesPods
        try KernelRules(unwanted, hasIPv6: TransparentSocket.hasIPv6).removeTables()
    }
}
