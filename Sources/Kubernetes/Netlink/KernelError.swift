import Glibc

/// Why interception or the node network cannot be set up, with what to do about it.
package struct KernelError: Error, Equatable, CustomStringConvertible {
    package let description: String
    /// The `errno` behind it, if there is one.
    package private(set) var code: CInt?
    /// Empty unless the cause is that the kernel does not have these.
    package private(set) var lacks: [KernelFeature] = []

    package init(_ description: String) { self.description = description }

    package init(lacking features: [KernelFeature]) {
        self.description = "this machine's kernel lacks \(features.list); see \"Kernel\" in docs/reference/platforms.md"
        self.lacks = features
    }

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
        self.code = code
    }
}
