"""A worker under systemd, operated by a sudo user who is logged in through the tunnel, and by Ansible."""
