import ClusterAPI
import TunnelWire

/// The outputs of `Membership`, to be performed in order.
package enum MembershipAction: Equatable, Sendable {
    /// Dropped if there is no control link to the member now.
    case send(MembershipMessage, to: ServerName)
    /// A member, possibly this server, is new or has changed.
    case changed(MemberView)
    /// A member has been gone for so long that its record was dropped.
    case forgotten(ServerName)
    /// Dial the member now, skipping the backoff: its link broke or a dial was refused.
    case dial(ServerName)
    /// Peers know a later generation of this server, or another process with the same one, so its disk was lost. Persist this
    /// generation, which is higher than any seen, and republish the registry entries under it.
    case raisedGeneration(UInt64)
}
