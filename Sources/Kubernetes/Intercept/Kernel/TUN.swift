import CNetlink
import Glibc

package enum TUN {
    package static let path = "/dev/net/tun"

    /// Attaches to a persistent device, which is created if it is missing. It has a carrier until the file descriptor is closed.
    static func open(_ name: String) throws(InterceptError) -> CInt {
        let descriptor = Glibc.open(Self.path, O_RDWR | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else {
            throw InterceptError(
                "cannot open \(Self.path): \(String(cString: strerror(errno))); run modprobe tun, and install the drop-in "
                    + "node-network.conf or give the container that device")
        }
        var request = [UInt8](repeating: 0, count: 40)
        request.replaceSubrange(0..<name.utf8.count, with: name.utf8)
        request.replaceSubrange(16..<18, with: [UInt8].host(UInt16(IFF_TUN | IFF_NO_PI | IFF_VNET_HDR)))
        guard tun_attach(descriptor, &request) == 0, tun_configure(descriptor) == 0 else {
            let code = errno
            close(descriptor)
            guard code == EBUSY || code == EINVAL else { throw InterceptError("create \(name)", errno: code) }
            throw InterceptError("another program has the device \(name); only one daemon on a machine can have node_network")
        }
        return descriptor
    }
}
