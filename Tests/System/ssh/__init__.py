"""ssh, scp and rsync through `gotunnelctl connect`, on four machines that each have the packages and a systemd."""
