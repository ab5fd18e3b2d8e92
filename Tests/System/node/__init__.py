"""The egress listener, interception and the view of Kubernetes under the hardened units, in a real systemd.

The apiserver is a stand-in. Everything runs in scripts/systemd-sandbox, in three network namespaces:

    pod --- worker (gotunnel-client, the kubelet) --- the sandbox's own (gotunnel-server, the apiserver, "outside")

The apiserver's addresses really exist, as "outside", so a connection that is not intercepted is answered too, by another name.
"""
