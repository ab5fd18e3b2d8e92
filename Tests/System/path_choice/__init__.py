"""The choice among direct links and the servers, NATs, and loops through another VPN."""
