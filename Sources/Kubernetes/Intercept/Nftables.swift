import Glibc

/// libnftables(3), loaded at run time so that machines that do not intercept need not have it.
struct Nftables: @unchecked Sendable {
    // The C function pointers are immutable, and each call has a context of its own.
    private typealias Context = OpaquePointer
    private let makeContext: @convention(c) (UInt32) -> Context?
    private let freeContext: @convention(c) (Context) -> Void
    private let setDryRun: @convention(c) (Context, Bool) -> Void
    private let bufferOutput: @convention(c) (Context) -> CInt
    private let bufferErrors: @convention(c) (Context) -> CInt
    private let output: @convention(c) (Context) -> UnsafePointer<CChar>?
    private let errors: @convention(c) (Context) -> UnsafePointer<CChar>?
    private let runScript: @convention(c) (Context, UnsafePointer<CChar>) -> CInt

    init() throws(InterceptError) {
        let missing = InterceptError("libnftables.so.1 cannot be loaded; install it (Debian: libnftables1)")
        guard let library = dlopen("libnftables.so.1", RTLD_NOW | RTLD_LOCAL) else { throw missing }
        func function<Function>(_ name: String) throws(InterceptError) -> Function {
            guard let symbol = dlsym(library, name) else { throw missing }
            return unsafeBitCast(symbol, to: Function.self)
        }
        self.makeContext = try function("nft_ctx_new")
        self.freeContext = try function("nft_ctx_free")
        self.setDryRun = try function("nft_ctx_set_dry_run")
        self.bufferOutput = try function("nft_ctx_buffer_output")
        self.bufferErrors = try function("nft_ctx_buffer_error")
        self.output = try function("nft_ctx_get_output_buffer")
        self.errors = try function("nft_ctx_get_error_buffer")
        self.runScript = try function("nft_run_cmd_from_buffer")
    }

    /// Runs a script as one transaction and returns its output. Blocks.
    /// - Parameter isDryRun: the kernel checks it, and changes nothing.
    @discardableResult
    func run(_ script: String, isDryRun: Bool = false) throws(InterceptError) -> String {
        // The library ends the process if it cannot open its netlink socket.
        close(try Netlink.open(Netlink.netfilter))
        guard let context = self.makeContext(0) else { throw InterceptError("libnftables is out of memory") }
        defer { self.freeContext(context) }
        self.setDryRun(context, isDryRun)
        guard self.bufferOutput(context) == 0, self.bufferErrors(context) == 0, self.runScript(context, script) == 0 else {
            let message = self.errors(context).map { String(cString: $0) }?.split(separator: "\n").first ?? "unknown error"
            throw InterceptError("nftables: \(message); the kernel needs nf_tables, nft_ct, nft_nat, nft_socket and nft_tproxy")
        }
        return self.output(context).map { String(cString: $0) } ?? ""
    }
}
