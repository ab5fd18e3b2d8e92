"""gotunnel in a real kubeadm cluster. cluster/lab/README.md describes the lab, and how to add a test."""
