"""The pod network with the real programs in network namespaces.

The apiserver is a stand-in, and a few nftables rules play kube-proxy. Each host has one pod behind a bridge with br_netfilter:

    c1, c2   run a server          route to each other's pods, and to those of c3
    c3       runs nothing
    w1, w2   run a client          w1 reaches only c1 at first, and w2 only c2, so that streams are relayed
"""
