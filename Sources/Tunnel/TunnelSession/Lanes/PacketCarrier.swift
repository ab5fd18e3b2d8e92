/// One of the two connections of a session that has a lane.
package enum PacketCarrier: Int, Sendable, CaseIterable {
    /// The session's link, with its streams and bulk flows.
    case main
    /// Nearly empty, so that a small flow waits for nobody's retransmission.
    case lane
}
