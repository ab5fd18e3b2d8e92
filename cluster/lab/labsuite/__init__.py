"""The Kubernetes suite and demo: gotunnel in the lab, set up by the steps of docs/kubernetes.md."""
