/// kubectl command lines. Pure.
struct KubectlCommand: Sendable, Equatable {
    var program: String
    var kubeconfig: String
    var timeout: Duration

    /// The discovery cache goes beside the kubeconfig, not into the user's home directory.
    private var base: [String] { [self.program, "--kubeconfig", self.kubeconfig, "--cache-dir", "\(self.kubeconfig).cache"] }
    private var limit: String { "--request-timeout=\(max(1, Int((self.timeout / .seconds(1)).rounded(.up))))s" }

    func raw(_ path: String) -> [String] { self.base + [self.limit, "get", "--raw", path] }

    func create(_ file: String) -> [String] { self.base + [self.limit, "create", "--filename", file] }

    /// Prints one `KubectlTick`.
    func getTicker() -> [String] {
        self.base + [self.limit, "get", "configmap", KubectlObjects.ticker, "--output", "jsonpath={.data.number} {.data.at}"]
    }

    /// Prints one line per block: its name and its text.
    func listBlocks() -> [String] {
        self.base + [
            self.limit, "get", "configmaps", "--selector", KubectlObjects.selector, "--output",
            "jsonpath={range .items[*]}{.metadata.name} {.data.block}{\"\\n\"}{end}",
        ]
    }

    /// Prints a `KubectlTick` for the current state and for each change. A request timeout would end the watch.
    func watchTicker() -> [String] {
        self.base + [
            "get", "configmap", KubectlObjects.ticker, "--watch", "--output-watch-events", "--output",
            "jsonpath={.type} {.object.data.number} {.object.data.at}{\"\\n\"}",
        ]
    }

    /// Sets the ticker's number and the time of the change, in seconds of CLOCK_MONOTONIC.
    func tick(_ number: Int, at: Double) -> [String] {
        self.base + [
            self.limit, "patch", "configmap", KubectlObjects.ticker, "--type", "merge", "--patch",
            "{\"data\":{\"number\":\"\(number)\",\"at\":\"\(at)\"}}",
        ]
    }
}
