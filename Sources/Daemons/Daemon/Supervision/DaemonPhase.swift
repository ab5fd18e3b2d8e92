/// A daemon's lifecycle state.
package enum DaemonPhase: Sendable {
    /// Can transition to: serving, ending.
    case starting
    /// All listeners are bound. Can transition to: ending.
    case serving
    /// Shutting down and draining streams. Final.
    case ending
}
