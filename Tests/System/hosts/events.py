"""What happens to a generated cluster while its senders run. After each step, all must arrive and nothing may have leaked."""

import json
import signal
from contextlib import ExitStack, contextmanager

from tunnelkit import commands
from tunnelkit.commands import wait_for
from tunnelkit.hosts import connect, run
from tunnelkit.senders import ROUNDS_PER_SECOND, Calls, Datagrams, Echoes, Flow, Senders, Session
from tunnelkit.traffic import read
from tunnelkit.wiretap import RECORD_SIZE, Wiretap, record

from support.doctor import doctor

from . import flannel
from .changes import DEVICE
from .cluster import PROXY_PORT
from .cluster_network import OFFICE
from .cluster_parts import Listed, Place, Subnets
from .watch import Watch

ADDED_PORT, REMOVED_PORT = 514, 601
A_MOMENT = ROUNDS_PER_SECOND
"""Rounds in which every sender has its turn."""
UNTIL_THE_GATEWAY_CHANGES = 7 * ROUNDS_PER_SECOND
FALLBACK_METRIC = 17001
TABLE = "gotunnel_nodes"
KERNELS_OWN_RULES = 0, 32766, 32767


class Events:
    def __init__(self, cluster, senders, watch):
        self.cluster = cluster
        self.world = cluster.world
        self.network = cluster.network
        self.senders = senders
        self.watch = watch

    def _hold(self, when, rounds=A_MOMENT):
        self.senders.let_pass(rounds)
        self.watch.assert_no_leak(when)

    def _assert_all_works(self, when):
        self.watch.assert_all_arrive(self.senders, when)

    def _start(self, name):
        """Until the daemon has opened its device, the fallback route would hide whether it carries anything."""
        self.world[name].start()
        wait_for(f"{name} has opened its device", lambda: "LOWER_UP" in run(name, f"ip link show {DEVICE}"))

    @contextmanager
    def host_port(self, guests):
        self.cluster.open_the_host_port()
        self.watch.assert_all_arrive(guests, "after a hostPort has appeared", only=lambda flow: flow.target == "c1")
        yield
        self.cluster.close_the_host_port()

    # Servers

    def stop_each_server(self):
        office = self.network.controllers_at(Place.OFFICE)
        for name in reversed(self.cluster.controllers):
            when = f"while the server of {name} is stopped"
            is_replaceable_gateway = name == "c1" and len(self.cluster.controllers) > 1
            # A worker may send the packets for a stopped server to the hoster's, which drops them.
            shares_a_subnet = name in office and len(office) > 1 and self.cluster.layout.subnets is Subnets.ONE
            has_a_fallback = shares_a_subnet and not self.network.controllers_at(Place.HOSTER)
            if has_a_fallback:
                self._wait_for_the_fallback_route(name)
            self.world[name].stop()
            self._hold(when, UNTIL_THE_GATEWAY_CHANGES if is_replaceable_gateway else A_MOMENT)
            if has_a_fallback:
                self.watch.assert_all_arrive(self.senders, when, only=lambda flow: flow.target in (*office, "database"))
            self._start(name)
            self._assert_all_works(f"after the server of {name} was stopped")

    @staticmethod
    def _wait_for_the_fallback_route(name):
        """A server chooses its stand-in while it runs, and its neighbour may only just have returned."""
        wait_for(f"{name} has its fallback route", lambda: f"metric {FALLBACK_METRIC}" in run(name, "ip -4 route"))

    def upgrade_each_daemon(self):
        """A controller forwards to the database unencrypted, which shows that the wiretap on the LAN can see."""
        with Wiretap(OFFICE) as tap:
            lan = Watch(tap, "the controllers' LAN")
            to_the_database = [sender for sender in self.senders.all if sender.flow.target == "database"]
            lan.settle(self.senders, "before the upgrades", but=to_the_database)
            lan.wait_until_seen([sender for sender in to_the_database if isinstance(sender, Datagrams)])
            for name in *self.cluster.controllers, "n1", "w1":
                when = f"at a live upgrade of {name}"
                self.world.upgrade(name)
                self._assert_all_works(when)
                lan.assert_no_leak(when)

    # Settings

    def list_a_host_under_running_senders(self):
        flows = self._flows_to_the_log_server(ADDED_PORT)
        with Echoes(flows), Senders(flows, [Datagrams, Calls]) as early:
            self.watch.wait_until_seen(early.all, "before a host was listed")
            self.cluster.apply_settings((self.network.log_server, [ADDED_PORT]))
            self.watch.settle(early, "after a host was listed")
            self._assert_all_works("after a host was listed")
        self.cluster.apply_settings()

    def unlist_a_host_under_open_connections(self):
        when = "after a host was unlisted"
        flows = self._flows_to_the_log_server(REMOVED_PORT)
        entry = self.network.log_server, [REMOVED_PORT]
        self.cluster.apply_settings(entry)
        with Echoes(flows), ExitStack() as stack:
            with Senders(flows, [Calls]) as calls:
                self.watch.settle(calls, "after a host was listed")
            # The controller may reset a busy connection before the worker has learned of the change, but not an idle one.
            idle = {f"an idle connection from {flow}": stack.enter_context(self._open(flow)) for flow in flows}
            busy = stack.enter_context(Senders(flows, [Datagrams, Session]))
            self.watch.assert_all_arrive(busy, "after a host was listed")

            self.cluster.apply_settings()
            # These calls are new connections. They take the default route once w1 has applied the setting.
            with Senders(flows, [Calls]) as calls:
                self.watch.wait_until_seen(calls.all, when)
            for label, connection in idle.items():
                connection.sendall(record(label))
            self._hold(when, 2 * A_MOMENT)
            # While another entry has the address, the connections may stay in the tunnel, and the controller refuses them.
            if self.cluster.layout.listed is Listed.HOST:
                self._assert_the_guard_reports(self.network.log_server)
            self._assert_all_works(when)

            self.cluster.apply_settings(entry)
            self.watch.assert_all_arrive(busy, "after a host was listed again")
        self.cluster.apply_settings()

    def _flows_to_the_log_server(self, port):
        return [Flow(source, "log-server", self.network.log_server, port) for source in ("w1", "w1-pod")]

    @staticmethod
    def _open(flow):
        connection = connect(flow.source, flow.address, flow.port)
        connection.sendall(payload := record(f"a new connection from {flow}"))
        assert read(connection, RECORD_SIZE) == payload
        return connection

    def _assert_the_guard_reports(self, address):
        def rows():
            return [row for row in self.world["w1"].routes() if row.get("via") == "guard" and address in row["destination"]]

        for row in wait_for(f"routes says that the guard drops packets for {address}", rows):
            assert row["state"] == "refused"
            assert row["reason"]
        assert [line for line in doctor(self.world["w1"], None) if line.startswith("warning") and address in line]

    # The worker's uplink

    def flap_the_default_route(self):
        self.network.w1.remove_routes()
        self._hold("while w1 has no default route", 2 * A_MOMENT)
        with self._frozen("w1"):
            self.network.w1.add_routes([4])
            self._hold("as the default route of w1 returned")
        self._assert_all_works("after the default route of w1 has flapped")

    def flap_the_uplink(self):
        self.network.w1.set_lines("down")
        self._hold("while the uplink of w1 is down", 2 * A_MOMENT)
        self.network.w1.set_lines("up")
        self.network.w1.add_routes([4])
        self._assert_all_works("after the uplink of w1 has flapped")

    @contextmanager
    def _frozen(self, name):
        """A daemon notices a change only after an instant. Freezing it stretches that instant until every sender has met it."""
        process = self.world.children.process(name)
        process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            process.send_signal(signal.SIGCONT)

    def reset_the_links(self):
        servers = [f"{self.network.public[name]}:{self.cluster.link_port}" for name in self.cluster.controllers]
        proxies = [f"{self.network.proxy}:{PROXY_PORT}"] if self.network.proxy else []
        assert run("w1", "ss -HKt " + " or ".join(f"dst {end}" for end in servers + proxies)), "w1 has no link to reset"
        self._assert_all_works("after the links of w1 were reset")

    # Dead daemons

    def kill_daemons_and_remove_their_routes(self):
        self._kill_daemons_and_remove("routes", self._remove_routes)

    def kill_daemons_and_remove_their_rules(self):
        self._kill_daemons_and_remove("rules", self._remove_rules)

    def _kill_daemons_and_remove(self, what, remove):
        for names in ("w1", "n1"), ("c1",):
            subject = f"the {what} of {' and '.join(names)}"
            for name in names:
                self.world.children.kill(name)
                remove(name)
            self._hold(f"without the daemon and {subject}")
            for name in names:
                self._start(name)
            self._assert_all_works(f"after {subject} were removed")

    def reboot_each_machine(self):
        """Some daemons start at once, and the others long after their machine has its network."""
        for name in "w1", "n1", "c1":
            is_late = name not in self.cluster.layout.prompt_daemons
            when = f"after a boot of {name} {'without' if is_late else 'with'} its daemon"
            self._boot(name)
            if is_late:
                self._hold(when, 2 * A_MOMENT)
                assert self.cluster.doors_that_open([name]) == [], when
            self._start(name)
            self._assert_all_works(when)

    def _boot(self, name):
        """The machine loses what its kernel had, and runs the protecting unit before it gets its network."""
        machine = self.world[name]
        self.world.children.kill(name)
        with self._offline(name):
            self._remove_routes(name)
            self._remove_rules(name)
            run(name, f"ip link delete {DEVICE}", f"nft delete table inet {TABLE}", "conntrack -F")
            # As under systemd, the boot goes on if that fails.
            commands.attempt(*machine.launcher, machine.programs / f"gotunnel-{machine.role}", "--protect", "--config",
                             machine.configuration)
            # It has gone with the device that had its address.
            if DEVICE in run(name, "ip link") and flannel.DEVICE not in run(name, "ip link"):
                self.cluster.start_flannel(name)

    @contextmanager
    def _offline(self, name):
        if name == "w1":
            self.network.w1.set_lines("down")
            yield
            self.network.w1.set_lines("up")
            self.network.w1.add_routes([4])
        else:
            run(name, "tc qdisc add dev eth0 root pfifo limit 0")
            yield
            # Packets from before the protection may still wait for an answer to ARP. A real boot has none.
            run(name, "ip neighbour flush dev eth0", "tc qdisc delete dev eth0 root")

    def flush_the_rulesets(self):
        """A running daemon restores its table within an instant, so they are also flushed without."""
        def flush(*names):
            for name in names:
                run(name, f"nft delete table inet {TABLE}")
                wait_for(f"{name} has its table again", lambda name=name: TABLE in run(name, "nft list tables"))

        flush("w1", "w2", "n1")
        self._assert_all_works("after a flush")
        # docs/reference/packet-paths.md names the answers to these.
        self.watch.settle(self.senders, "before a flush", but=[
            sender for sender in self.senders.all if isinstance(sender, Datagrams) and sender.flow.target == "database"])
        flush(*self.cluster.controllers)
        self._assert_all_works("after a flush on the controllers")
        self.watch.settle(self.senders, "after a flush on the controllers")
        self._kill_daemons_and_remove("nftables", lambda name: run(name, f"nft delete table inet {TABLE}"))
        assert self.cluster.doors_that_open() == []

    @staticmethod
    def _remove_routes(name):
        routes = json.loads(run(name, f"ip -4 -json route show table all dev {DEVICE}"))
        tables = {route.get("table", "main") for route in routes} - {"local"}
        assert tables
        run(name, *(f"ip -4 route flush table {table} dev {DEVICE}" for table in tables))
        run(name, f"ip -4 route flush table all metric {FALLBACK_METRIC}")

    @staticmethod
    def _remove_rules(name):
        rules = json.loads(run(name, "ip -4 -json -details rule"))
        priorities = [rule["priority"] for rule in rules if rule["protocol"] == "kernel"]
        run(name, *(f"ip -4 rule delete priority {priority} protocol kernel"
                    for priority in priorities if priority not in KERNELS_OWN_RULES))
