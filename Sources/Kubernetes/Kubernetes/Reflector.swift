import Support

/// An update to apply to the view of a collection.
package enum Change<Object: APIObject>: Sendable, Equatable {
    case replace([Object])
    case upsert(Object)
    case delete(Object)
}

/// Keeps up with one collection by list and watch, as "Kubernetes API Concepts" describes it. Sans-IO: the driver makes the
/// request in `next`, reports what came of it, and waits as long as it is told to.
package struct Reflector<Object: APIObject>: Sendable {
    package enum Request: Sendable, Equatable {
        case list(continueToken: String?)
        case watch(resourceVersion: String)
        /// Asks for the collection's current version. After etcd is restored from a backup, this one lies in the future, and an
        /// apiserver accepts a watch from there but sends nothing.
        case verify(resourceVersion: String)
    }

    package private(set) var next = Request.list(continueToken: nil)
    /// The pages so far. The view gets them all at once, so that it never holds half a list.
    private var listed: [Object] = []
    private var failures = 0
    /// Whether the current watch has had no event or bookmark.
    private var isSilent = true
    private let maximumObjects: Int

    package init(maximumObjects: Int = 500_000) { self.maximumObjects = maximumObjects }

    package mutating func received(_ page: ListPage<Object>) throws(APIError) -> Change<Object>? {
        self.listed += page.items
        guard self.listed.count <= self.maximumObjects else {
            self.startOver()
            throw APIError("there are more than \(self.maximumObjects) \(Object.resource)")
        }
        if let token = page.continueToken {
            self.next = .list(continueToken: token)
            return nil
        }
        self.next = .watch(resourceVersion: page.resourceVersion)
        defer { self.listed = [] }
        return .replace(self.listed)
    }

    package mutating func received(_ event: WatchEvent<Object>) throws(APIError) -> Change<Object>? {
        switch event {
        case .error(let error): throw error
        case .bookmark(let version):
            self.advance(to: version)
            return nil
        case .changed(let object, let version):
            self.advance(to: version)
            return .upsert(object)
        case .deleted(let object, let version):
            self.advance(to: version)
            return .delete(object)
        }
    }

    /// The answer to `verify`.
    package mutating func received(currentVersion: String) {
        guard case .verify(let version) = self.next else { return }
        // Versions are decimal numbers without leading zeros.
        let isAhead = (currentVersion.count, currentVersion) < (version.count, version)
        if isAhead { self.startOver() } else { self.next = .watch(resourceVersion: version) }
    }

    /// The apiserver ended the watch normally, as it does after `timeoutSeconds`. Returns how long to wait.
    package mutating func watchEnded(after duration: Duration, using rng: inout some RandomNumberGenerator) -> Duration {
        if self.isSilent, case .watch(let version) = self.next { self.next = .verify(resourceVersion: version) }
        self.isSilent = true
        // A proxy that closes every watch at once must not be asked in a tight loop.
        guard duration >= .seconds(1) else { return self.backoff(using: &rng) }
        self.failures = 0
        return .zero
    }

    /// Returns how long to wait.
    package mutating func failed(_ error: APIError, using rng: inout some RandomNumberGenerator) -> Duration {
        // 410: the version or continue token has expired. 504: the version is ahead of this apiserver, as after a restore of etcd.
        let isVersionUnusable: Bool = error.status == 410 || error.status == 504
        // Repeated failures to connect: the apiserver was down, and etcd may have been restored and have passed the version again.
        let wasDown: Bool = error.status == nil && self.failures > 0
        if isVersionUnusable || wasDown {
            self.startOver()
        } else if error.status == nil, case .watch(let version) = self.next {
            self.next = .verify(resourceVersion: version)
        }
        self.isSilent = true
        return max(self.backoff(using: &rng), min(error.retryAfter ?? .zero, .seconds(60)))
    }

    /// Only a watch event resets the backoff. Otherwise a watch that is always refused would cause lists in a tight loop.
    private mutating func advance(to version: String) {
        self.failures = 0
        self.isSilent = false
        if !version.isEmpty { self.next = .watch(resourceVersion: version) }
    }

    private mutating func startOver() {
        self.listed = []
        self.next = .list(continueToken: nil)
    }

    /// From 0.1 s to at most 5 s: the view should be fresh soon after the apiserver is back, and there are only a few servers.
    private mutating func backoff(using rng: inout some RandomNumberGenerator) -> Duration {
        let backoff = Backoff(from: .milliseconds(200), to: .seconds(5)).after(failures: self.failures)
        self.failures += 1
        return backoff.jitteredDelay(using: &rng)
    }
}
