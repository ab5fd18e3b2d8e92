import NIOCore
import Synchronization
import TunnelTransport

/// The identity and credentials with which this server dials its peers. New secrets and a new cluster id apply from the next
/// dial.
package final class PeerProof: Sendable {
    private struct State {
        var party: LocalParty
        var tls: TLSContext
        var credential: DialerCredential?
    }

    private let state: Mutex<State>

    package init(party: LocalParty, tls: TLSContext, credential: DialerCredential?) {
        self.state = Mutex(State(party: party, tls: tls, credential: credential))
    }

    package var party: LocalParty { self.state.withLock { $0.party } }

    package func replace(cluster: String) { self.state.withLock { $0.party.cluster = cluster } }

    package func replace(tls: TLSContext, credential: DialerCredential?) {
        self.state.withLock { state in
            state.tls = tls
            state.credential = credential
        }
    }

    package func dialer(on eventLoop: any EventLoop) -> PeerDialer {
        let state = self.state.withLock { $0 }
        return PeerDialer(
            eventLoop: eventLoop, tls: state.tls, party: state.party, credential: state.credential ?? .certificate)
    }
}
