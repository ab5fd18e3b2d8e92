/// The limits of the wire format. Lengths are in bytes unless the name says otherwise.
package enum Limits {
    /// The frame header: stream id (4) · type (1) · payload length (3).
    package static let frameHeader = 8
    /// The largest payload of any frame.
    package static let framePayload = 65_536
    /// The largest DATA payload that is sent: with its header it fills a 64 KiB buffer. Allocations are rounded up to powers of
    /// two, so one more byte would double the memory.
    package static let largestData = framePayload - frameHeader
    /// The largest payload of a DATAGRAM: the most that UDP over IPv4 can carry.
    package static let datagram = 65_507
    /// Smaller segments would let one PACKET become thousands of packets.
    package static let smallestSegment: Int = 64
    /// Workers in one PATHS, and so the direct links of one worker.
    package static let paths: Int = 128
    /// The largest payload of a HELLO.
    package static let hello = 4_096
    /// The largest payload of a PROOF or WELCOME.
    package static let handshakeReply = 1_024
    /// The largest payload of a stream's own control frames (OPEN, REFUSED, RESET …).
    package static let streamControl = 2_048
    /// The largest payload of PING, PONG, ACK and CLOSE.
    package static let unsequenced = 512
    /// A name: service, client, exposure, server.
    package static let name = 253
    /// Human-readable text: reasons, sources, versions.
    package static let text = 200
    /// Exposures in one REGISTER, results in one REGISTERED, services in one SERVICES.
    package static let listEntries = 1_024
    /// Exposures that a server accepts per client; it refuses the rest of a longer REGISTER individually.
    package static let exposures = 254
    /// Servers in one PEERS.
    package static let peerServers = 64
    /// Addresses of one server in PEERS.
    package static let peerAddresses = 8
    /// Credit that every stream has from the moment it is opened, in each direction.
    package static let initialCredit = 65_536
    /// The protocol version that this code speaks.
    package static let protocolVersion: UInt16 = 1
}
