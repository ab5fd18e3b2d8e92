import Glibc

extension IPAddress {
    /// The addresses of this machine's interfaces: IPv4 first, and each family in the kernel's order. What cannot be read is left
    /// out. It uses no netlink, which the daemons' units allow only with the node or pod network.
    package static var ofThisMachine: [IPAddress] { Self.ownIPv4 + Self.ownIPv6 }

    private static var ownIPv4: [IPAddress] {
        let descriptor: CInt = socket(AF_INET, CInt(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return [] }
        defer { close(descriptor) }
        // Without a buffer, the kernel says how large one has to be.
        var list = ifconf()
        guard ioctl(descriptor, UInt(SIOCGIFCONF), &list) == 0 else { return [] }
        var entries = [ifreq](repeating: ifreq(), count: Int(list.ifc_len) / MemoryLayout<ifreq>.stride)
        let count: Int = entries.withUnsafeMutableBufferPointer { buffer in
            list.ifc_ifcu.ifcu_req = buffer.baseAddress
            return ioctl(descriptor, UInt(SIOCGIFCONF), &list) == 0 ? Int(list.ifc_len) / MemoryLayout<ifreq>.stride : 0
        }
        return entries.prefix(count).map { entry in
            let address: sockaddr_in = withUnsafeBytes(of: entry.ifr_ifru.ifru_addr) { $0.loadUnaligned(as: sockaddr_in.self) }
            return IPAddress(ipv4: UInt32(bigEndian: address.sin_addr.s_addr))
        }
    }

    /// Each line of the file begins with an address as 32 hex digits.
    private static var ownIPv6: [IPAddress] {
        guard let file = fopen("/proc/thread-self/net/if_inet6", "re") else { return [] }
        defer { fclose(file) }
        var addresses: [IPAddress] = []
        var line = [CChar](repeating: 0, count: 128)
        while fgets(&line, 128, file) != nil {
            let digits: [UInt8] = line.prefix(32).map { UInt8(bitPattern: $0) }
            let bytes: [UInt8] = stride(from: 0, to: 32, by: 2).compactMap {
                UInt8(String(decoding: digits[$0..<$0 + 2], as: UTF8.self), radix: 16)
            }
            if let address = IPAddress(packed: bytes) { addresses.append(address) }
        }
        return addresses
    }
}
