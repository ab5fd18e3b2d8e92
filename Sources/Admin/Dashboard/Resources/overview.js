// The first view: what needs attention, the cluster, this process, and what has happened lately.

import { attention, describePeer, expectedPeers, isDown, peerState } from "./attention.js";
import { element, muted, section, state, table, tile } from "./dom.js";
import { age, bitRate, bytes, bytesPerKbit, count, roundTrip, withProtocol } from "./format.js";
import { badge, events, healthColumn, link, paths, reasonColumn, version } from "./lists.js";

/**
 * @typedef {import("./api.js").Status} Status
 * @typedef {import("./api.js").ServerStatus} ServerStatus
 */

/**
 * Leaves out routine connects and disconnects, of which a fleet has thousands.
 * The death of one controller takes four rows or more, which must not push out the workers that went offline before it.
 */
export const notableEvents = { filter: "notice,warning,error,critical,resumed", offset: 0, limit: 12 };

/**
 * @param {Status} status
 * @param {import("./charts.js").History} history
 * @param {import("./api.js").LogEvent[]} recent
 * @param {import("./attention.js").FleetProblems | string} fleetProblems or why it is not known
 */
export function overview(status, history, recent, fleetProblems) {
  const first = [attention(status, fleetProblems), ...slowPaths(status, fleetProblems)];
  const machine = status.kind === "server" ? "controller" : "worker";
  const own = section([`This ${machine}`, muted("last minute")], charts(status, history));
  const log = section(
    ["Recent events", element("a", { href: "#events" }, "All events")], table(events.columns(status), recent, "No events."));
  if (status.kind === "client") {
    return [...first, section(["Links"], links(status)), own, section(["Forwards"], forwards(status)), log];
  }
  const cluster = status.role === "single" ? [] : [section(["Cluster"], clusterTiles(status), servers(status))];
  return [...first, ...cluster, own, section(["Services"], services(status)), log];
}

/**
 * A transfer that fills its line is no fault, so these have a section of their own.
 * @param {Status} status
 * @param {import("./attention.js").FleetProblems | string} fleetProblems
 */
function slowPaths(status, fleetProblems) {
  if (typeof fleetProblems === "string" || fleetProblems.slow.total === 0) return [];
  const { rows, total } = fleetProblems.slow;
  const all = link("paths", "", total > rows.length ? `All paths, ${count(total)} limited` : "All paths");
  return [section(["Paths at their limit", all], table(paths.columns(status), rows, ""))];
}

/**
 * What needs the operator's attention, in every view.
 * @param {Status} status
 * @returns {string[]}
 */
export function warnings(status) {
  const found = [status.ready ? "" : `Not ready: ${status.reason}`];
  if (status.kind === "client") found.push(status.backup ? `This client is a backup: ${status.backup}` : "");
  else found.push(status.waiting ? `Waiting: ${status.waiting}` : "", status.engine_warning || "");
  return found.filter(Boolean);
}

/** @param {ServerStatus} status */
function serverRows(status) {
  const { name, ready } = status;
  const own = {
    name, addr: "", state: ready ? "alive" : "not ready", rtt_seconds: null, reason: null,
    version: status.process.build || status.version,
  };
  return [own, ...expectedPeers(status)].sort((left, right) => left.name.localeCompare(right.name));
}

/** @param {ServerStatus} status */
function clusterTiles(status) {
  const { leader, term, engine, workers: { online, offline } } = status;
  const peers = expectedPeers(status);
  const absent = peers.filter((peer) => peer.state !== "alive");
  const absence = absent.map(describePeer).join(", ");
  const total = peers.length + 1;
  return element(
    "div", { class: "tiles" },
    tile("Leader", leader || "none", [`term ${term}, ${engine || "no"} engine`], { tone: leader ? "" : "bad" }),
    quorumTile(status),
    tile("Controllers", `${total - absent.length} of ${total}`, [absence || "all online"], {
      tone: absent.some(isDown) ? "bad" : absence && "warn",
    }),
    tile("Workers", `${count(online)} of ${count(online + offline)}`, [offline ? `${count(offline)} offline` : "none offline"], {
      tone: offline ? "bad" : "",
    }));
}

/** @param {ServerStatus} status */
function quorumTile(status) {
  const { engine, etcd_endpoint: endpoint, waiting, voters, lost_votes: lost = [], peers, name, leader } = status;
  if (engine === "etcd") {
    return tile("Quorum", endpoint && !waiting ? "in etcd" : "waiting", [endpoint || "etcd is not connected"], {
      tone: endpoint && !waiting ? "" : "bad",
    });
  }
  if (voters.length === 0) return tile("Quorum", "none", ["the cluster is not bootstrapped"], { tone: "bad" });
  const alive = voters.filter((voter) => !lost.includes(voter))
    .filter((voter) => voter === name || peers.some((peer) => peer.name === voter && peer.state === "alive"));
  const needed = Math.floor(voters.length / 2) + 1;
  const detail = [`${alive.length} of ${voters.length} voters, ${needed} needed`];
  if (alive.length < needed) return tile("Quorum", "lost", detail, { tone: "bad" });
  if (!leader) return tile("Quorum", "electing", detail, { tone: "warn" });
  const isAccepted = needed === voters.length && (needed === 1 || status.accepts_two_voters);
  if (alive.length === needed && !isAccepted) return tile("Quorum", "at risk", detail, { tone: "warn" });
  return tile("Quorum", "held", detail);
}

/** @param {ServerStatus} status */
function servers(status) {
  /** @param {string} name */
  const title = (name) => (name === status.name ? [name, muted(" (this controller)")] : name);
  /** @param {string} name */
  const role = (name) => {
    if (name === status.leader) return element("strong", {}, "leader");
    if (status.engine === "etcd") return "member";
    return status.voters.includes(name) && !(status.lost_votes || []).includes(name) ? "voter" : "no vote";
  };
  return table([
    { title: "Controller", style: "name", isPlain: true, cell: ({ name }) => title(name) },
    { title: "State", isPlain: true, cell: (row) => badge(peerState(row)) },
    { title: "Role", isPlain: true, cell: (row) => role(row.name) },
    { title: "Address", isPlain: true, isOptional: true, cell: (row) => row.addr },
    { title: "Round trip", style: "number", cell: (row) => (row.state === "alive" ? roundTrip(row.rtt_seconds) : "") },
    { title: "Version", cell: version },
    reasonColumn,
  ], serverRows(status), "");
}

/**
 * @param {Status} status
 * @param {import("./charts.js").History} history
 */
function charts({ sessions, streams, process }, history) {
  const { in: received, out: sent } = history.latest;
  const directions = [state(`in ${bitRate(received)}`, "first"), " ", state(`out ${bitRate(sent)}`, "second")];
  const buffers = `buffers ${bytes(process.memory_bytes)} of ${bytes(process.memory_budget_bytes)}`;
  return element(
    "div", { class: "tiles" },
    tile("Traffic", bitRate(received + sent), directions, { chart: history.chart(bitRate, ["in", "out"], bytesPerKbit) }),
    tile("Streams", count(streams), ["open now"], { chart: history.chart(count, ["streams"]) }),
    tile("Sessions", count(sessions.linked), [`${count(sessions.waiting)} without a link, ${count(sessions.resumes)} resumed`], {
      chart: history.chart(count, ["sessions"]),
    }),
    tile("Memory", bytes(process.resident_bytes), [buffers], { chart: history.chart(bytes, ["resident"]) }));
}

/** @param {ServerStatus} status */
function services(status) {
  /** @param {import("./api.js").Service} service */
  const targets = (service) => service.targets.flatMap(({ addr, healthy, reason }) => [
    element("span", { class: "field" }, state(addr, healthy ? "ok" : "bad"), healthy ? "" : muted(` ${reason || "down"}`)), " ",
  ]);
  return table([
    { title: "Service", style: "name", isPlain: true, cell: (row) => withProtocol(row.name, row) },
    healthColumn,
    { title: "Targets", style: "text details", isPlain: true, cell: targets },
  ], status.services, "This controller offers no services.");
}

/** @param {import("./api.js").ClientStatus} status */
function links(status) {
  return table([
    { title: "Controller", style: "name", isPlain: true, cell: (row) => row.server || muted("unknown") },
    { title: "State", isPlain: true, cell: (row) => badge(row.state) },
    { title: "Address", cell: (row) => row.addr },
    { title: "Round trip", style: "number", cell: (row) => roundTrip(row.rtt_seconds) },
    { title: "For", style: "number", cell: (row) => age(row.since) },
    reasonColumn,
  ], status.links, "No links.");
}

/** @param {import("./api.js").ClientStatus} status */
function forwards(status) {
  return table([
    { title: "Service", style: "name", isPlain: true, cell: (row) => row.service },
    healthColumn,
    { title: "Listens on", cell: (row) => withProtocol(row.listen, row) },
    reasonColumn,
  ], status.forwards, "This worker has no forwards.");
}
