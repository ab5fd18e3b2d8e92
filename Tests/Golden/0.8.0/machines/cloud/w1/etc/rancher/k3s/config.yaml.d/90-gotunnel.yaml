# Written by gotunnelctl join, and removed by gotunnelctl leave.
node-ip: "198.19.0.1"
flannel-iface: gotunnel0
node-name: "w1"
