import Glibc
import Provisioning

/// What `init --kubernetes` asks a person who has named no mode for a kubeadm cluster.
enum ModeQuestion {
    private static let choices: String = """
        No mode was named. See "Choose a mode" in docs/reference/kubernetes.md.

        The node network (--node-network) suits most clusters. Pods on workers get cluster DNS, Services and the other pods, \
        if the CNI has an overlay. The apiserver is not changed.

        The egress selector (--no-node-network) lets workers reach nothing but the apiserver, and restarts the apiserver. For a \
        CNI without an overlay, press Ctrl-C and add --pod-network.

        """

    /// Standard input has to be a terminal. The end of input cancels the command.
    static func wantsNodeNetwork() throws -> Bool {
        Console.remark(Self.choices)
        Console.allowJobControl()
        let prompt: [UInt8] = Array("Use the node network? [Y/n] ".utf8)
        while true {
            Glibc.write(STDERR_FILENO, prompt, prompt.count)
            switch readLine()?.lowercased().filter({ !$0.isWhitespace }) {
            case nil: throw SetupError.cancelled
            case "", "y", "yes": return true
            case "n", "no": return false
            default: Console.remark("Answer y or n.")
            }
        }
    }
}
