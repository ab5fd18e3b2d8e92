/// Maps links to a server's event loops.
///
/// A session and its streams share a loop, so every link of a client must land on it. The client selects the loop by a key in its
/// ClientHello, which is read first: in its `LinkHint`, or else in a placement name as the SNI. The key is derived from the
/// client's name alone and reveals at most 16 bits about it.
package enum Placement {
    private static let suffix = ".gotunnel"

    /// FNV-1a of the name, folded to sixteen bits.
    package static func key(client name: String) -> UInt16 {
        var hash: UInt32 = 2_166_136_261
        for byte in name.utf8 { hash = (hash ^ UInt32(byte)) &* 16_777_619 }
        return UInt16(truncatingIfNeeded: hash >> 16 ^ hash)
    }

    /// A client's placement name: `p<key in hexadecimal>.gotunnel`.
    package static func hostName(client name: String) -> String {
        "p\(String(self.key(client: name), radix: 16))\(self.suffix)"
    }

    /// The host name for a control link, which has a dedicated event loop at the peer.
    package static let controlHostName = "control" + suffix

    /// The host name for the data session of event loop `index`. The peer serves it on loop `index` modulo its loop count.
    package static func hostName(loop index: Int) -> String {
        "p\(String(UInt16(truncatingIfNeeded: index), radix: 16))\(self.suffix)"
    }

    /// The key in a host name, nil when there is none.
    package static func key(hostName: String) -> UInt16? {
        guard hostName.hasPrefix("p"), hostName.hasSuffix(self.suffix) else { return nil }
        return UInt16(hostName.dropFirst().dropLast(self.suffix.count), radix: 16)
    }

    /// The index of the loop among `count`.
    package static func loop(key: UInt16, count: Int) -> Int { Int(key) % max(1, count) }
}
