import NIOCore

/// One exposure as its client declares it.
package struct ExposureDeclaration: Equatable, Sendable {
    package var name: String
    /// The port that servers listen on for it; nil: reachable by name only.
    package var mappedPort: UInt16?
    /// The result of the client's health check of the target.
    package var isHealthy: Bool
    /// Whether its port stays open although that check has failed.
    package var staysOpen: Bool = false
    /// The servers choose the mapped port; `mappedPort` is then nil.
    package var wantsPort: Bool
    /// A dynamic port always has the default.
    package var listener: ListenerOptions

    package init(
        name: String, mappedPort: UInt16?, isHealthy: Bool, wantsPort: Bool = false, listener: ListenerOptions = ListenerOptions()
    ) {
        self.name = name
        self.mappedPort = mappedPort
        self.isHealthy = isHealthy
        self.wantsPort = wantsPort && mappedPort == nil && listener.isDefault
        self.listener = listener
    }

    package var isOpen: Bool { self.isHealthy || self.staysOpen }

    /// The fixed port that it asks for.
    package var listenPort: ListenPort? { self.mappedPort.map { ListenPort($0, isUDP: self.listener.isUDP) } }
}

/// REGISTER: all that a client exposes. It replaces what the client registered before.
///
/// The port of an exposure with listener options follows the list, together with those options.
package struct Register: WirePayload, Equatable {
    package static let frameType = FrameType.register

    /// Increases with each REGISTER of the instance.
    package var version: UInt64
    package var exposures: [ExposureDeclaration]

    package init(version: UInt64, exposures: [ExposureDeclaration]) {
        self.version = version
        self.exposures = Self.fitting(exposures)
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(self.version)
        buffer.writeInteger(UInt16(self.exposures.count))
        for exposure in self.exposures {
            buffer.writeWireName(exposure.name)
            let hasOptions = !exposure.listener.isDefault
            buffer.writeInteger(hasOptions ? 0 : exposure.mappedPort ?? 0)
            buffer.writeInteger(UInt8(flags: exposure.isHealthy, exposure.wantsPort, hasOptions, exposure.staysOpen))
        }
        for exposure in self.exposures where !exposure.listener.isDefault {
            buffer.writeInteger(exposure.mappedPort ?? 0)
            exposure.listener.write(into: &buffer)
        }
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.version = try buffer.readWire(UInt64.self, "registration version")
        let count = try buffer.readWireCount("exposures")
        self.exposures = []
        var withOptions: [Int] = []
        for index in 0..<count {
            let name = try buffer.readWireName("exposure")
            let port = try buffer.readWire(UInt16.self, "mapped port")
            let flags = try buffer.readWire(UInt8.self, "exposure flags")
            self.exposures.append(
                ExposureDeclaration(
                    name: name, mappedPort: port == 0 ? nil : port, isHealthy: flags & 1 != 0, wantsPort: flags & 2 != 0))
            self.exposures[index].staysOpen = flags & 8 != 0
            if flags & 4 != 0 { withOptions.append(index) }
        }
        for index in withOptions {
            let port = try buffer.readWire(UInt16.self, "mapped port")
            let exposure = self.exposures[index]
            self.exposures[index] = ExposureDeclaration(
                name: exposure.name, mappedPort: port == 0 ? nil : port, isHealthy: exposure.isHealthy,
                listener: try ListenerOptions(reading: &buffer))
            self.exposures[index].staysOpen = exposure.staysOpen
        }
    }

    /// As many exposures as one frame holds: 254 with the longest of names, 1 024 with names of up to 59 bytes.
    private static func fitting(_ exposures: [ExposureDeclaration]) -> [ExposureDeclaration] {
        var room = Limits.framePayload - 10
        return Array(
            exposures.prefix(Limits.listEntries).prefix { exposure in
                room -= exposure.name.utf8.count + 4 + (exposure.listener.isDefault ? 0 : 2 + exposure.listener.encodedSize)
                return room >= 0
            })
    }
}

/// The outcome for one declared exposure.
package struct ExposureResult: Equatable, Sendable {
    package var name: String
    package var mappedPort: UInt16?
    /// Nil if the exposure is active, otherwise the reason: printable, at most 200 bytes.
    package var problem: String?

    package init(name: String, mappedPort: UInt16?, problem: String?) {
        self.name = name
        self.mappedPort = mappedPort
        self.problem = problem.map { WireText.clean($0) }
    }
}

/// REGISTERED: the server's answer to the REGISTER of the same version.
package struct Registered: WirePayload, Equatable {
    package static let frameType = FrameType.registered

    package var version: UInt64
    package var results: [ExposureResult]
    /// Where the server listens for an exposure that names no address.
    package var defaultAddress: String

    package init(version: UInt64, results: [ExposureResult], defaultAddress: String) {
        self.defaultAddress = defaultAddress
        self.version = version
        self.results = Self.fitting(results)
    }

    package func write(into buffer: inout ByteBuffer) {
        buffer.writeInteger(self.version)
        buffer.writeInteger(UInt16(self.results.count))
        for result in self.results {
            buffer.writeWireName(result.name)
            buffer.writeInteger(result.mappedPort ?? 0)
            buffer.writeInteger(UInt8(result.problem == nil ? 0 : 1))
            if let problem = result.problem { buffer.writeWireText(problem) }
        }
        buffer.writeWireText(self.defaultAddress)
    }

    package init(reading buffer: inout ByteBuffer) throws(WireError) {
        self.version = try buffer.readWire(UInt64.self, "registration version")
        let count = try buffer.readWireCount("results")
        self.results = []
        for _ in 0..<count {
            let name = try buffer.readWireName("exposure")
            let port = try buffer.readWire(UInt16.self, "mapped port")
            let hasProblem = try buffer.readWire(UInt8.self, "result") != 0
            let problem = hasProblem ? try buffer.readWireText("problem") : nil
            self.results.append(ExposureResult(name: name, mappedPort: port == 0 ? nil : port, problem: problem))
        }
        self.defaultAddress = try buffer.readWireText("default address")
    }

    /// As many results as one frame holds: a thousand refusals with long reasons would not fit.
    private static func fitting(_ results: [ExposureResult]) -> [ExposureResult] {
        var room = Limits.framePayload - 64
        return Array(
            results.prefix(Limits.listEntries).prefix { result in
                room -= result.name.utf8.count + (result.problem?.utf8.count ?? 0) + 8
                return room >= 0
            })
    }
}
