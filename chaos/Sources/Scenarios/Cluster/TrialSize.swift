/// How much is done in the trials of a cluster.
package struct TrialSize: Sendable {
    package var kills = 50
    package var deaths = 10
    package var cuts = 5
    package var stops = 6
    package var busySeconds = 20
    package var ports = 3
    package var registrations = 100_000
    /// Seconds of changes, and of silence after them.
    package var registrySeconds = 20
    /// Seconds in which the minority is to assign nothing.
    package var splitSeconds = 10
    /// Whether there are network namespaces.
    package var hasNamespaces = true

    package init() {}

    /// For continuous integration: under a minute and a half.
    package static var short: TrialSize {
        var size = TrialSize()
        (size.kills, size.deaths, size.cuts, size.stops, size.busySeconds) = (8, 2, 1, 1, 4)
        (size.ports, size.registrations, size.registrySeconds, size.splitSeconds) = (1, 10_000, 3, 3)
        return size
    }
}
