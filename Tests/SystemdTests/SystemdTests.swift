import Testing

/// Serialized, because libsystemd is configured through the process environment.
@Suite(.serialized, .timeLimit(.minutes(5)))
enum SystemdTests {}
