"""Hosts that are network namespaces: commands in them, and connections between them."""

import re
import secrets
import socket
import subprocess
import threading
from contextlib import suppress

from tunnelkit.admin import output_of

from . import TIMEOUT
from .namespaces import network_namespace

PORT = 53


def run(place, *commands):
    with network_namespace(place):
        return "".join(output_of(command.split()) for command in commands)


def count_packets(place, hook, match):
    """Counts the IPv4 packets that match at this nftables hook from now on. Returns what reads the count."""
    table = f"ip count{secrets.token_hex(4)}"
    run(place, f"nft table {table} {{ chain count {{ type filter hook {hook} priority -450 ; {match} counter ; }} ; }}")
    return lambda: int(re.search(r"counter packets (\d+)", run(place, f"nft list table {table}"))[1])


def serve(place, port):
    """Answers each connection and datagram with its own name and the caller's address. A connection is echoed after that."""
    def banner(caller):
        return f"{place} {caller.removeprefix('::ffff:')}".encode()

    def echo(connection, caller):
        with suppress(OSError), connection:
            connection.sendall(banner(caller))
            while data := connection.recv(65_536):
                connection.sendall(data)

    def accept():
        while True:
            connection, caller = listener.accept()
            threading.Thread(target=echo, args=(connection, caller[0]), daemon=True).start()

    def answer():
        while True:
            caller = datagrams.recvfrom(65_536)[1]
            datagrams.sendto(banner(caller[0]), caller)

    with network_namespace(place):
        listener = socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True)
        datagrams = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    datagrams.bind(("::", port))
    for loop in (accept, answer):
        threading.Thread(target=loop, daemon=True).start()


def connect(place, host, port=PORT, kind=socket.SOCK_STREAM, timeout=TIMEOUT):
    with network_namespace(place):
        connection = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, kind)
    connection.settimeout(timeout)
    connection.connect((host, port))
    return connection


def ask(place, host, port=PORT, kind=socket.SOCK_STREAM, timeout=TIMEOUT):
    """Who answers, and whom it sees; or the error."""
    try:
        with connect(place, host, port, kind, timeout) as connection:
            if kind == socket.SOCK_DGRAM:
                # Larger than the MTU.
                connection.send(bytes(3_000))
            return connection.recv(100).decode()
    except OSError as error:
        return type(error).__name__


def assert_answers(place, host, answer, port=PORT):
    for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        assert ask(place, host, port, kind) == answer, f"{kind.name} from {place} to {host}"


def assert_saved_ruleset_loads(place):
    """As nftables.service loads it at boot, before any interface exists."""
    saved = run(place, "nft list ruleset")
    assert "table inet gotunnel" in saved
    command = ["unshare", "--net", "sh", "-ec", "nft -f -; nft list tables"]
    booted = subprocess.run(command, input=saved, capture_output=True, text=True, timeout=TIMEOUT)
    assert booted.stderr == ""
    assert sorted(booted.stdout.splitlines()) == sorted(run(place, "nft list tables").splitlines())
