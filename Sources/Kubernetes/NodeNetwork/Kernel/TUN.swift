import CNetlink
import Glibc
import Netlink
import TunnelPackets

package enum TUN {
    package static let path = "/dev/net/tun"
    /// The reader takes over TCP's segmentation and checksums.
    private static let basicOffloads: CInt = TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6
    /// TUN_F_UDP_TUNNEL_GSO and TUN_F_UDP_TUNNEL_GSO_CSUM, which the headers before Linux 6.17 lack.
    private static let overlayOffloads: CInt = 0x080 | 0x100

    /// With NAPI, a write only queues its packet, and by default that queue has no limit.
    private static let queueBytes: CInt = 8 << 20

    /// Attaches to a persistent device, which is created if it is missing. It has a carrier until the file descriptor is closed.
    static func open(_ name: String) throws(KernelError) -> DeviceWriter {
        var modes: [OffloadMode] = OffloadOverride.current?.modes ?? OffloadMode.allCases
        if !ReceiveOffload.isSupported { modes.removeAll { $0 == .gro } }
        let writer: DeviceWriter = try Self.attach(name, flags: 0, modes: modes)
        guard writer.mode == .gro else { return writer }
        // NAPI belongs to an attachment, not to the device, so a version without it can take the device over, and the reverse.
        close(writer.descriptor)
        guard let joining = try? Self.attach(name, flags: IFF_NAPI, modes: [.gro]) else {
            return try Self.attach(name, flags: 0, modes: [])
        }
        _ = tun_set_send_buffer(joining.descriptor, Self.queueBytes)
        return joining
    }

    /// Creates a TAP device, which ends when the file descriptor is closed.
    static func openTAP(_ name: String) throws(KernelError) -> CInt {
        try Self.attach(name, flags: IFF_TAP) { tun_set_offloads($0, Self.basicOffloads) == 0 ? $0 : nil }
    }

    private static func attach(_ name: String, flags: CInt, modes: [OffloadMode]) throws(KernelError) -> DeviceWriter {
        try Self.attach(name, flags: IFF_TUN | flags) { descriptor in
            guard tun_persist(descriptor) == 0, let header = Self.negotiate(descriptor) else { return nil }
            return DeviceWriter(probing: descriptor, header: header, modes: modes)
        }
    }

    /// - Parameter prepare: returns nil if it has failed with `errno`.
    private static func attach<Device>(_ name: String, flags: CInt, prepare: (CInt) -> Device?) throws(KernelError) -> Device {
        let descriptor = Glibc.open(Self.path, O_RDWR | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else {
            throw KernelError(
                "cannot open \(Self.path): \(String(cString: strerror(errno))); run modprobe tun, and install the drop-in "
                    + "node-network.conf or give the container that device")
        }
        var request = [UInt8](repeating: 0, count: 40)
        request.replaceSubrange(0..<name.utf8.count, with: name.utf8)
        request.replaceSubrange(16..<18, with: [UInt8].host(UInt16(IFF_NO_PI | IFF_VNET_HDR | flags)))
        guard tun_attach(descriptor, &request) == 0, let device = prepare(descriptor) else {
            let code = errno
            close(descriptor)
            guard code == EBUSY || code == EINVAL else { throw KernelError("create \(name)", errno: code) }
            throw KernelError("another program has the device \(name); only one daemon on a machine can have node_network")
        }
        return device
    }

    /// Ends the carrier. The file descriptor keeps its number, so that a late write goes to no other file.
    static func detach(_ descriptor: CInt) {
        let null: CInt = Glibc.open("/dev/null", O_WRONLY | O_CLOEXEC)
        guard null >= 0 else { return }
        if dup2(null, descriptor) >= 0 { _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC) }
        close(null)
    }

    private static func negotiate(_ descriptor: CInt) -> DeviceHeader? {
        (OffloadOverride.current?.headers ?? [.tunnel, .basic]).first { Self.use($0, on: descriptor) }
    }

    /// False if the kernel lacks its offloads. Nothing may be reading the device.
    private static func use(_ header: DeviceHeader, on descriptor: CInt) -> Bool {
        tun_set_header_length(descriptor, CInt(DeviceHeader.tunnel.length)) == 0
            && tun_set_offloads(descriptor, Self.basicOffloads | (header == .tunnel ? Self.overlayOffloads : 0)) == 0
            && tun_set_header_length(descriptor, CInt(header.length)) == 0
    }
}
