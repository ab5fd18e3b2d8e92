import NIOCore

extension Channel {
    /// Sets an option from the channel's event loop, where nothing depends on the outcome.
    package func setOptionIfPossible<Option: ChannelOption>(_ option: Option, value: Option.Value) {
        // Fails if the channel is closed, which its handlers learn anyway, or if it is not a TCP socket and so needs no tuning.
        try? self.syncOptions?.setOption(option, value: value)
    }
}
