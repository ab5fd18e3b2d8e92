import CNetlink
import Glibc

/// Talks to the kernel, which handles a request within `send`. No method waits for anything else.
package struct NetlinkSocket: ~Copyable, Sendable {
    package struct Answer {
        package var type: CInt
        var sequence: Int
        var body: ArraySlice<UInt8>

        /// The `errno` in an acknowledgement, 0 for success; nil for any other message.
        package var code: CInt? { self.type == NLMSG_ERROR || self.type == NLMSG_DONE ? -self.body.integer(CInt.self) : nil }
    }

    package let descriptor: CInt

    /// - Parameter groups: the notifications to receive.
    package init(_ family: CInt, groups: [rtnetlink_groups] = []) throws(KernelError) {
        let descriptor = socket(AF_NETLINK, CInt(SOCK_RAW.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), family)
        guard descriptor >= 0 else { throw KernelError("open a netlink socket", errno: errno) }
        var address = sockaddr_nl()
        address.nl_family = sa_family_t(AF_NETLINK)
        address.nl_groups = groups.reduce(0) { $0 | 1 << ($1.rawValue - 1) }
        let size = socklen_t(MemoryLayout<sockaddr_nl>.size)
        guard withUnsafeBytes(of: address, { bind(descriptor, $0.bindMemory(to: sockaddr.self).baseAddress, size) }) == 0 else {
            defer { close(descriptor) }
            throw KernelError("bind a netlink socket", errno: errno)
        }
        self.descriptor = descriptor
        // Errors need not repeat the request, and dumps can be filtered. Older kernels ignore both.
        self.set(SOL_NETLINK, NETLINK_CAP_ACK, to: 1)
        self.set(SOL_NETLINK, NETLINK_GET_STRICT_CHK, to: 1)
    }

    deinit { close(self.descriptor) }

    /// Returns the `errno` of the acknowledgement, 0 for success.
    package func request(_ message: NetlinkMessage) throws(KernelError) -> CInt {
        var message = message
        message.flags |= NLM_F_ACK
        return try self.exchange([message]).last?.code ?? EIO
    }

    /// Makes a change.
    /// - Parameter harmless: the errors which mean that there was nothing to do.
    /// - Returns: whether there was something to do.
    @discardableResult
    package func change(_ message: NetlinkMessage, to action: String, unless harmless: CInt...) throws(KernelError) -> Bool {
        let code = try self.request(message)
        guard code == 0 || harmless.contains(code) else { throw KernelError(action, errno: code) }
        return code == 0
    }

    /// Passes the body of each object to `read`.
    /// - Parameter mayBeAbsent: a table that does not exist is empty.
    func dump(_ message: NetlinkMessage, mayBeAbsent: Bool = true, _ read: (ArraySlice<UInt8>) -> Void) throws(KernelError) {
        var message = message
        message.flags |= NLM_F_ROOT | NLM_F_MATCH
        try self.send(message.encoded())
        var code: CInt = 0
        try self.receive { answer in
            if let end = answer.code { code = end } else { read(answer.body) }
        }
        guard code == 0 || (code == ENOENT && mayBeAbsent) else {
            throw KernelError("read the network configuration", errno: code)
        }
    }

    /// Sends the messages in one datagram. An answer's `sequence` is the index of its message.
    package func exchange(_ messages: [NetlinkMessage]) throws(KernelError) -> [Answer] {
        try self.send(messages.enumerated().flatMap { $1.encoded(sequence: $0) })
        var answers: [Answer] = []
        try self.receive { answers.append($0) }
        return answers
    }

    /// Discards the notifications that have arrived. Returns whether there were any.
    func drain() -> Bool {
        var hasAny = false
        // ENOBUFS: there were more than the socket could hold.
        while recv(self.descriptor, nil, 0, 0) >= 0 || errno == ENOBUFS { hasAny = true }
        return hasAny
    }

    /// Passes on the notifications that have arrived. Returns false if there were more than the socket could hold.
    func readNotifications(_ read: (Answer) -> Void) -> Bool {
        if (try? self.receive(read)) != nil { return true }
        _ = self.drain()
        return false
    }

    func subscribe(to group: nfnetlink_groups) { self.set(SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, to: CInt(group.rawValue)) }

    /// Without `CAP_NET_ADMIN`, the size stays as it is.
    func setReceiveBuffer(bytes: CInt) { self.set(SOL_SOCKET, SO_RCVBUFFORCE, to: bytes) }

    private func send(_ bytes: [UInt8]) throws(KernelError) {
        if bytes.count > 64 << 10 {
            self.set(SOL_SOCKET, SO_SNDBUF, to: CInt(bytes.count))
            self.set(SOL_SOCKET, SO_SNDBUFFORCE, to: CInt(bytes.count))
        }
        guard Glibc.send(self.descriptor, bytes, bytes.count, 0) == bytes.count else {
            throw KernelError("talk to the kernel by netlink", errno: errno)
        }
    }

    /// Reading a part of a dump makes the kernel queue the next one, so an empty socket is the end.
    private func receive(_ read: (Answer) -> Void) throws(KernelError) {
        var buffer = [UInt8](repeating: 0, count: 32 << 10)
        while case let count = recv(self.descriptor, &buffer, buffer.count, 0), count >= 0 {
            var rest = buffer[..<count]
            while case let length = Int(rest.integer(UInt32.self)), length >= NetlinkMessage.headerLength, length <= rest.count {
                let type = rest.dropFirst(4).integer(UInt16.self)
                let sequence = rest.dropFirst(8).integer(UInt32.self)
                let body = rest.prefix(length).dropFirst(NetlinkMessage.headerLength)
                read(Answer(type: CInt(type), sequence: Int(sequence), body: body))
                rest = rest.dropFirst((length + 3) & ~3)
            }
        }
        guard errno == EAGAIN else { throw KernelError("talk to the kernel by netlink", errno: errno) }
    }

    private func set(_ level: CInt, _ option: CInt, to value: CInt) {
        var value = value
        setsockopt(self.descriptor, level, option, &value, socklen_t(MemoryLayout<CInt>.size))
    }
}
