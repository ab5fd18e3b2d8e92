/// Turns the chosen path into the link that carries the packets, given which links answer at this moment.
extension PathChooser {
    /// A direct link that has been found free of a loop at least once.
    struct Link {
        enum Condition {
            case answering
            case silent
            /// The link's loop test is being repeated.
            case beingTested
        }

        let addresses: AddressPair
        let condition: Condition
        let roundTrip: Duration?
    }

    /// Each number is an index into the links that were given.
    enum Route: Equatable {
        case link(Int)
        /// The fallback is used only while no server answers.
        case servers(fallback: Int?)
    }

    /// - Parameter links: the oldest first.
    func route(among links: [Link]) -> Route {
        let active: Int? = self.activeLink(among: links)
        if let active, links[active].condition == .answering { return .link(active) }
        // A slow link is still better than none, if the servers do not answer either.
        if let slow = links.lastIndex(where: { $0.condition == .answering }) { return .servers(fallback: slow) }
        // The packets go around it while it is silent, and return with its first answer.
        if let active { return .link(active) }
        return .servers(fallback: self.linkToKeep(among: links))
    }

    /// Returns the link of the current path, or while that is silent, one that answers and has not proved slow.
    func activeLink(among links: [Link]) -> Int? {
        guard let current = links.lastIndex(where: { .link($0.addresses) == self.current }) else { return nil }
        switch links[current].condition {
        case .answering: return current
        case .beingTested: return nil
        case .silent: return links.lastIndex { $0.condition == .answering && !self.hasLost(.link($0.addresses)) } ?? current
        }
    }

    /// Returns the link that stays open even if the servers are better.
    func linkToKeep(among links: [Link]) -> Int? {
        if let chosen = links.lastIndex(where: { .link($0.addresses) == self.chosen }) { return chosen }
        let shortest: Duration? = links.compactMap(\.roundTrip).min()
        return links.firstIndex { $0.roundTrip == shortest }
    }
}
