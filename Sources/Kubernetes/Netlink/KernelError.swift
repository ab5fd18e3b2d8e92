import Glibc

/// Why interception or the node network cannot be set up, with what to do about it.
package struct KernelError: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }

    package init(_ action: String, errno code: CInt) {
        let fix =
            switch code {
            case EPERM, EACCES, EAFNOSUPPORT:
                "; interception needs CAP_NET_ADMIN: install the drop-in intercept.conf (or pod-network.conf, or node-network.conf), "
                    + "or turn interception off"
            case EADDRINUSE: "; stop the other daemon that intercepts, or write another intercept_port"
            default: ""
            }
        self.description = "cannot \(action): \(String(cString: strerror(code)))\(fix)"
    }
}
