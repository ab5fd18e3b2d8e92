// What needs the operator's attention: the first section of the overview.

import { getList, getPaths } from "./api.js";
import { element, muted, section, state } from "./dom.js";
import { count } from "./format.js";
import { describeFinding, lastSeen, link, worker } from "./lists.js";

/**
 * @typedef {import("./api.js").Status} Status
 * @typedef {import("./api.js").ServerStatus} ServerStatus
 * @typedef {{tone: string, title: string, detail: import("./dom.js").Content[]}} Item
 * @typedef {{offline: import("./api.js").Page<import("./api.js").Worker>,
 *   broken: import("./api.js").Page<import("./api.js").Machine>,
 *   reporting: import("./api.js").Page<import("./api.js").Worker>,
 *   unhealthy: import("./api.js").Page<import("./api.js").Exposure>,
 *   slow: import("./api.js").Page<import("./api.js").CheckedPath>}} FleetProblems
 */

const filters = {
  offline: "state=offline", broken: "broken_route=true", reporting: "findings=true", unhealthy: "healthy=false",
  slow: "limited=true",
};
/** How many rows of a list are named. */
const limit = 3;

/**
 * Reads the lists that the items link to, with the same filters, so that the counts agree.
 * @param {Status} status
 * @returns {Promise<FleetProblems>}
 */
export async function loadFleetProblems(status) {
  const { kind } = status;
  const none = { rows: [], total: 0 };
  return {
    offline: kind === "server" ? await getList("workers", { filter: filters.offline, offset: 0, limit }) : none,
    broken: kind === "server" ? await getList("nodes", { filter: filters.broken, offset: 0, limit }) : none,
    reporting: kind === "server" ? await getList("workers", { filter: filters.reporting, offset: 0, limit }) : none,
    unhealthy: await getList("exposures", { filter: filters.unhealthy, offset: 0, limit }),
    slow: await getPaths(status, { filter: filters.slow, offset: 0, limit: 2 * limit }),
  };
}

/**
 * The peers that the cluster counts on: those that are there, and its voters. One that was removed is not among them.
 * @param {ServerStatus} status
 * @returns {import("./api.js").Peer[]}
 */
export function expectedPeers({ name, peers, voters, servers }) {
  const members = servers || voters;
  if (members.length === 0) return peers.filter((peer) => peer.state !== "left");
  const known = peers.filter((peer) => members.includes(peer.name) || !["dead", "left", "unlinked"].includes(peer.state));
  const unseen = members.filter((member) => member !== name && !known.some((peer) => peer.name === member));
  const unknown = { addr: "", state: "unlinked", rtt_seconds: null, version: null, reason: null };
  return [...known, ...unseen.map((member) => ({ name: member, ...unknown }))];
}

/**
 * The words of `gotunnelctl nodes`. The API says `left` of a server that has stopped, which would read as the result of
 * `gotunnelctl leave`.
 * @param {{state: string}} peer
 */
export function peerState(peer) {
  if (peer.state === "alive") return "online";
  return peer.state === "left" ? "offline" : peer.state;
}

/** @param {import("./api.js").Peer} peer */
export function describePeer(peer) {
  return `${peer.name} is ${peerState(peer)}`;
}

/**
 * Whether it is known not to run, and not just late or restarting.
 * @param {import("./api.js").Peer} peer
 */
export function isDown(peer) {
  return ["dead", "left"].includes(peer.state);
}

/**
 * @param {Status} status
 * @param {FleetProblems | string} fleetProblems or why it is not known
 */
export function attention(status, fleetProblems) {
  const items = [
    ...(status.kind === "server" ? serverItems(status) : clientItems(status)),
    ...(typeof fleetProblems === "string"
      ? [item("idle", "The lists are not checked", fleetProblems)]
      : listItems(status, fleetProblems)),
  ];
  const lines = (items.length > 0 ? items : [item("ok", "Nothing needs attention")]).map(({ tone, title, detail }) => {
    return element("li", {}, state(title, tone), element("div", {}, ...detail));
  });
  return section(["Needs attention"], element("ul", { id: "attention", class: "panel" }, ...lines));
}

/**
 * @param {string} tone
 * @param {string} title
 * @param {import("./dom.js").Content[]} detail
 * @returns {Item}
 */
function item(tone, title, ...detail) {
  return { tone, title, detail };
}

/** @param {ServerStatus} status */
function serverItems(status) {
  const { lost_votes: lost = [], policy_differences: differences = [] } = status;
  const absent = expectedPeers(status).filter((peer) => peer.state !== "alive");
  const failing = status.services.filter((service) => service.targets.some((target) => !target.healthy));
  return [
    ...(status.role === "single" || status.leader ? [] : [item("bad", "The cluster has no leader")]),
    ...absent.map((row) => item(
      isDown(row) ? "bad" : "warn", `Controller ${describePeer(row)}`,
      row.reason || (row.state === "left" ? "its server has stopped" : row.addr))),
    ...lost.map((name) => item("warn", `Controller ${name} has lost its vote`, `run gotunnelctl cluster add ${name}`)),
    ...(status.settings_problem ? [item("bad", "The cluster settings do not apply", status.settings_problem)] : []),
    ...differences.map(({ server, keys }) => item("warn", `Controller ${server} has another policy`, keys.join(", "))),
    ...failing.map(({ name, healthy, targets }) => item(
      healthy ? "warn" : "bad", `Service ${name} ${healthy ? "has lost a target" : "is down"}`,
      targets.filter((target) => !target.healthy).map(({ addr, reason }) => `${addr}: ${reason || "down"}`).join(", "))),
    ...[status, ...status.peers].flatMap(({ name, findings = [] }) => {
      const lines = findings.map((finding) => element("div", {}, describeFinding(finding)));
      return lines.length > 0 ? [item("warn", `Controller ${name} reports a problem`, ...lines)] : [];
    }),
  ];
}

/** @param {import("./api.js").ClientStatus} status */
function clientItems({ links, forwards, problems = [] }) {
  return [
    ...links.filter((row) => ["down", "suspect"].includes(row.state))
      .map((row) => item("warn", `The link to ${row.server || row.addr} is ${row.state}`, row.reason || "")),
    ...forwards.filter((row) => !row.healthy).map((row) => item("bad", `Forward ${row.listen} is unhealthy`, row.reason || "")),
    ...problems.map((problem) => item("bad", "A part has not started", problem)),
  ];
}

/**
 * @param {Status} status
 * @param {FleetProblems} fleetProblems
 */
function listItems(status, { offline, broken, reporting, unhealthy }) {
  const workers = offline.rows.map((row) => [worker(status, row.name), muted(row.last_seen ? `: seen ${lastSeen(row)}` : "")]);
  const exposures = unhealthy.rows.map(({ name, client, reason }) => {
    return [`${name} of `, worker(status, client), muted(reason ? `: ${reason}` : "")];
  });
  const routes = broken.rows.map((row) => [row.role === "worker" ? worker(status, row.name) : row.name, worst(row.findings)]);
  const findings = reporting.rows.map((row) => [worker(status, row.name), worst(row.findings || [])]);
  const advice = muted(". If one is gone for good, run gotunnelctl remove NAME");
  return [
    ...listItem(
      "bad", "worker", ["is offline", "are offline"], offline.total, workers, link("workers", filters.offline, "List"), advice),
    ...listItem(
      "bad", "machine", ["has a broken route", "have broken routes"], broken.total, routes, link("routes", "", "Routes")),
    ...listItem(
      "warn", "worker", ["reports a problem", "report problems"], reporting.total, findings,
      link("workers", filters.reporting, "List")),
    ...listItem(
      "warn", "exposure", ["is unhealthy", "are unhealthy"], unhealthy.total, exposures,
      link("exposures", filters.unhealthy, "List")),
  ];
}

/** @param {import("./api.js").Finding[]} findings the worst first */
function worst(findings) {
  const rest = findings.length > 1 ? ` (and ${findings.length - 1} more)` : "";
  return muted(": ", ...findings.slice(0, 1).map(describeFinding), rest);
}

/**
 * @param {string} tone
 * @param {string} noun
 * @param {[string, string]} predicate in the singular and the plural
 * @param {number} total
 * @param {import("./dom.js").Content[][]} named the first of them
 * @param {import("./dom.js").Content[]} ending a link to all of them, and any advice
 */
function listItem(tone, noun, [singular, plural], total, named, ...ending) {
  if (total === 0) return [];
  const title = total === 1 ? `1 ${noun} ${singular}` : `${count(total)} ${noun}s ${plural}`;
  const lines = named.map((parts) => element("div", {}, ...parts));
  const rest = total > named.length ? `and ${count(total - named.length)} more. ` : "";
  return [item(tone, title, ...lines, muted(rest), ...ending)];
}
