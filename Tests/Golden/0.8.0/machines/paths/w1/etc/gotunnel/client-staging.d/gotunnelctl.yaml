# Written by gotunnelctl expose and gotunnelctl forward, which rewrite it.
client:
  exposures:
    - {name: "port-30001", target: "127.0.0.1:30001", remote_port: 20001}
