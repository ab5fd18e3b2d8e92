"""The faults of the etcd engine, with three members."""

import json

import pytest
from tunnelkit.commands import run, wait_for

from .clinic import RoutedClinic

pytestmark = [pytest.mark.root, pytest.mark.needs("etcd", "etcdctl", "nft", "nsenter")]

HOST = "10.2.0.1"


class Etcd:
    def __init__(self, directory, children):
        self.directory, self.children = directory, children
        self.urls = {f"etcd{n}": (f"http://{HOST}:{2370 + n}", f"http://{HOST}:{2380 + n}") for n in (1, 2, 3)}
        self.endpoints = ",".join(client for client, _ in self.urls.values())
        run("ip", "address", "add", HOST, "dev", "lo")
        self.start(*self.urls)

    def start(self, *names):
        members = ",".join(f"{name}={peer}" for name, (_, peer) in self.urls.items())
        for name in names:
            client, peer = self.urls[name]
            self.children.start(name, [
                "etcd", "--name", name, "--data-dir", self.directory / name, "--initial-cluster", members,
                "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer])

    def leader(self):
        def find():
            rows = json.loads(run("etcdctl", "--endpoints", self.endpoints, "endpoint", "status", "--write-out", "json"))
            leaders = [row["Endpoint"] for row in rows if row["Status"].get("leader") == row["Status"]["header"]["member_id"]]
            return next((name for name, (client, _) in self.urls.items() if client in leaders), None)

        return wait_for("etcd has a leader", find)


class EtcdClinic(RoutedClinic):
    def doctor(self, machine):
        return [line for line in super().doctor(machine) if "go to etcd unencrypted" not in line]


@pytest.fixture
def etcd(network, directory, children):
    etcd = Etcd(directory, children)
    etcd.leader()
    return etcd


@pytest.fixture
def clinic(etcd, directory, programs, children):
    return EtcdClinic(directory, programs, children).set_up("--engine", "etcd", "--etcd-endpoints", etcd.endpoints)


def test_lost_leader_and_then_lost_quorum(clinic, etcd):
    leader = etcd.leader()
    clinic.children.kill(leader)
    clinic.assert_healthy()
    clinic.children.kill(next(name for name in etcd.urls if name != leader))
    for machine in clinic.controllers:
        clinic.finding(machine, "fault quorum", "etcd is unavailable", "check etcd's health")
    clinic.assert_only("fault quorum .*check etcd's health")
    etcd.start(leader)
    clinic.assert_healthy()


def test_server_that_is_cut_off_from_etcd(clinic):
    clinic.nft("table ip fault { chain input { type filter hook input priority 0; iif c2 drop; }; }")
    clinic.finding(clinic.c2, "fault quorum", "etcd is unavailable", "the network between it and this server")
    clinic.assert_only("fault quorum .*check etcd's health")
    clinic.nft("delete table ip fault")
    clinic.assert_healthy()
