"""Runs Kubernetes' own end-to-end specs on c1, each in a process of its own, and records where their pods ran."""

import contextlib
import os
import re
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path

from labkit.lab import DIRECTORY, SPECS, SPECS_ARE_GIVEN, kubectl, kubelab, wait_for

from .stream import follow

_LINES = [line for line in Path(__file__).with_name("specs.txt").read_text().splitlines() if not line.startswith("#")]
ALL = [line[2:] for line in _LINES if SPECS_ARE_GIVEN or not line.startswith("+")]
CORE = [line[2:] for line in _LINES if line.startswith("*")]

SPEC_TIMEOUT = 1200
WIDTH = min(8, 2 * len(os.sched_getaffinity(0)))
"""How many run at a time. They mostly wait for pods."""


@dataclass(frozen=True)
class Outcome:
    verdict: str
    """passed, skipped, failed, or absent from this e2e.test."""
    output: str
    pods: dict
    """The Node of each pod's name."""


def _is_serial(spec):
    """While an aggregated API starts, discovery fails for every client."""
    return "[Serial]" in spec or "Aggregator" in spec


def _verdict(result):
    if result.code == 0 and "Will run 1 of" in result.stdout:
        return "passed" if "-- 1 Passed" in result.stdout else "skipped"
    return "absent" if "Will run 0 of" in result.stdout else "failed"


def _focus(spec):
    """Matches the words of the name, because releases add, move and rename the tags between them."""
    tag = r"\[[^]]*\]"
    gap = rf"(?:\s|{tag})"
    words = re.sub(tag, " ", spec).split()
    return rf"\]\s+{f'{gap}+'.join(map(re.escape, words))}{gap}*$"


def _execute(spec):
    registries = [f"KUBE_TEST_REPO_LIST={file}" for file in SPECS.glob("registries.yaml")]
    # Ginkgo 2 still accepts these flags of Ginkgo 1.
    return kubelab(
        "exec", "c1", "env", *registries, f"{SPECS}/e2e.test", "--provider=skeleton",
        "--kubeconfig=/etc/kubernetes/admin.conf", "--host=https://10.0.0.11:6443", f"--repo-root={SPECS}/root",
        "--dump-logs-on-failure=false", "--ginkgo.noColor", "--ginkgo.v", "--ginkgo.noisySkippings=true",
        # A spec for one cloud can differ from the general one only by this tag.
        r"--ginkgo.skip=\[Provider:", f"--ginkgo.focus={_focus(spec)}", timeout=SPEC_TIMEOUT)


class Batch:
    """Specs that run side by side. The serial ones run alone, at the end."""

    def __init__(self, pool, watch, specs):
        self._watch, self._runs = watch, {}
        # The pods of an earlier batch may still be terminating, and the watch reports them too.
        self._earlier_namespaces = kubectl("get", "namespaces", "-o", "jsonpath={.items[*].metadata.name}").split()
        for spec in sorted(specs, key=_is_serial):
            earlier = list(self._runs.values()) if _is_serial(spec) else []
            self._runs[spec] = pool.submit(self._run, spec, earlier)

    @staticmethod
    def _run(spec, earlier):
        wait(earlier)
        return _execute(spec)

    def pods(self):
        """The namespace, name and Node of each one that has been scheduled."""
        scheduled = [words for _, line in list(self._watch.received) if len(words := line.split()) == 3]
        return [words for words in scheduled if words[0] not in self._earlier_namespaces]

    def wait_for_a_pod(self):
        return wait_for("a spec has a pod", self.pods)[0]

    def outcome(self, spec):
        result = self._runs[spec].result()
        with (DIRECTORY / "c1/specs.log").open("a") as log:
            print(f"==== {spec}\n{result.text}", file=log)
        namespaces = re.findall(r'Destroying namespace "(.*?)"', result.stdout)
        return Outcome(_verdict(result), result.text, {pod: node for space, pod, node in self.pods() if space in namespaces})


@contextlib.contextmanager
def only_on(lab, nodes, preferred=None):
    """The specs choose among the schedulable Nodes, and ignore a taint that is only a preference."""
    others = [node for node in lab.all_nodes if node not in nodes]
    avoided = [node for node in nodes if preferred not in (None, node)]
    kubectl("cordon", *others)
    kubectl("uncordon", *nodes)
    for node in avoided:
        kubectl("taint", "--overwrite", "node", node, "lab=avoided:PreferNoSchedule")
    try:
        yield
    finally:
        kubectl("uncordon", *others)
        for node in avoided:
            kubectl("taint", "node", node, "lab-")


@contextlib.contextmanager
def running(specs):
    columns = r'jsonpath={.metadata.namespace} {.metadata.name} {.spec.nodeName}{"\n"}'
    with follow("get", "pods", "--all-namespaces", "--watch-only", "-o", columns, via="c1") as watch:
        pool = ThreadPoolExecutor(WIDTH)
        try:
            yield Batch(pool, watch, specs)
        finally:
            pool.shutdown(cancel_futures=True)
