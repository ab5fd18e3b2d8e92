import AdminModel
import Identity
import Settings

/// The cluster settings together with what `gotunnelctl init` has turned on, which holds while the text does not say. Pure.
package struct SettingsInEffect {
    /// What a missing `pod_ports` or `direct_links` means.
    package enum Omission {
        /// The operator has seen the line in the editor, and deleted it.
        case turnsOff
        /// A script's file may be older than the key.
        case keeps
    }

    /// Example lines to append to the section `kubernetes`, which `init` creates only for a cluster with the node network.
    private static let nodeNetworkExample: String = """
          # allow_ports: [5432]
          # lan_hosts: [{address: 10.0.0.50, ports: [2049]}]

        """

    private let stored: SettingsDocument
    private let defaults: [InitDefault]

    package init(_ stored: SettingsDocument) {
        self.stored = stored
        self.defaults = InitDefault.allCases.filter {
            ($0 == .directLinks ? stored.directLinksByDefault : stored.podPortsByDefault) ?? false
        }
    }

    /// The text that gives the present settings in any cluster.
    package var shown: SettingsDocument { SettingsDocument(revision: self.stored.revision, text: self.showing(self.stored.text)) }

    /// Returns what would be in effect with this text.
    package func showing(_ text: String) -> String {
        guard !self.defaults.isEmpty else { return text }
        let stated: String = self.defaults.reduce(text.isEmpty ? SettingsDocument.example : text) {
            SettingsEdit.stating($1, is: true, in: $0)
        }
        return text.isEmpty ? stated + Self.nodeNetworkExample : stated
    }

    /// Returns the text to store, so that a key which it omits never turns on, and a note for each such key that is kept.
    package func completing(_ text: String, omission: Omission) throws -> (text: String, notes: [String]) {
        let new = try SharedSettings(parsing: text, name: "settings")
        // Settings that this version cannot read count as having neither key.
        let old: SharedSettings? = try? SharedSettings(parsing: self.stored.text, name: "settings")
        var text: String = text
        var notes: [String] = []
        for choice in self.defaults where new.value(of: choice) == nil {
            let isOn: Bool = omission == .keeps && (old?.value(of: choice) ?? true)
            if !isOn { text = SettingsEdit.stating(choice, is: false, in: text) }
            guard omission == .keeps else { continue }
            notes.append(
                "the file has no kubernetes.\(choice.key), which stays \(isOn); to change it, write \(choice.key): \(!isOn)")
        }
        return (text, notes)
    }
}

extension SharedSettings {
    func value(of choice: InitDefault) -> Bool? { choice == .directLinks ? self.directLinks : self.podPorts }
}
