/// Body of `POST /v1/drain`.
package struct DrainRequest: Codable {
    package var wait: Bool?

    package init(wait: Bool? = nil) { self.wait = wait }
}

/// Body of `POST /v1/clients/NAME/move`.
package struct MoveRequest: Codable {
    package var peer: String?

    package init(peer: String? = nil) { self.peer = peer }
}

/// Body of `POST /v1/cluster/…`.
package struct ServerRequest: Codable {
    package var server: String?

    package init(server: String? = nil) { self.server = server }
}

/// Body of `POST /v1/cluster/migrate`.
package struct MigrateRequest: Codable {
    package enum Engine: String, Sendable, CaseIterable {
        case embedded, etcd
    }

    package var engine: String?

    package init(engine: Engine) { self.engine = engine.rawValue }
}

/// Body of `POST /v1/cluster/rotate-secret`.
package struct RotateSecretRequest: Codable {
    package var force: Bool?

    package init(force: Bool? = nil) { self.force = force }
}

/// Body of `POST /v1/open-test`.
package struct OpenTestRequest: Codable {
    package var target: String?

    package init(target: String? = nil) { self.target = target }
}
