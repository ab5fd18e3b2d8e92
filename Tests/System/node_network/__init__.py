"""The node network with the real programs in network namespaces, a stand-in apiserver and `rp_filter=1`."""
