// The long lists: where each comes from, and its columns.

import { element, muted, state } from "./dom.js";
import { age, bitRate, bytes, clock, percentage, roundTrip, withProtocol } from "./format.js";

/**
 * @template Row
 * @typedef {object} List
 * @property {string} title
 * @property {string} resource
 * @property {string} hint what the search looks at
 * @property {(status: import("./api.js").Status) => string} scope whose rows these are
 * @property {(status: import("./api.js").Status) => import("./dom.js").Column<Row>[]} columns
 */

/** @type {Record<string, string>} */
const tones = {
  alive: "ok", active: "ok", online: "ok", up: "ok", ok: "ok", open: "ok", healthy: "ok", ready: "ok", notice: "first",
  suspect: "warn", restarting: "warn", unlinked: "warn", waiting: "warn", opening: "warn", offline: "warn", warning: "warn",
  dead: "bad", down: "bad", refused: "bad", unhealthy: "bad", "not ready": "bad", error: "bad", critical: "bad",
};

/** @param {string} word a state of the admin API */
export function badge(word) {
  return state(word, tones[word] || "idle");
}

/** @type {import("./dom.js").Column<{healthy: boolean}>} */
export const healthColumn = { title: "Health", isPlain: true, cell: (row) => badge(row.healthy ? "healthy" : "unhealthy") };

/** @type {import("./dom.js").Column<{reason?: ?string}>} */
export const reasonColumn = { title: "Reason", style: "text", isPlain: true, isOptional: true, cell: (row) => row.reason || "" };

/**
 * @param {string} view
 * @param {string} filter
 * @param {string} text
 */
export function link(view, filter, text) {
  return element("a", { href: `#${view}?${new URLSearchParams({ filter })}` }, text);
}

/**
 * A link to the worker's own page, which only a server has.
 * @param {import("./api.js").Status} status
 * @param {string} name
 */
export function worker(status, name) {
  return status.kind === "server" ? element("a", { href: `#worker?${new URLSearchParams({ name })}` }, name) : name;
}

/** @param {import("./api.js").Worker} row */
export function lastSeen(row) {
  return row.state === "online" ? "now" : row.last_seen ? `${age(row.last_seen)} ago` : "no record";
}

/** @param {{version: ?string, build?: string}} row */
export function version(row) {
  return row.build || (row.version || "").replace("gotunnel/", "");
}

/** @param {import("./api.js").Finding} finding */
export function describeFinding({ subject, message }) {
  return subject ? `${subject}: ${message}` : message;
}

/** @type {List<import("./api.js").Worker>} */
const workers = {
  title: "Workers",
  resource: "workers",
  hint: "name, address, server, version or “offline”",
  scope: () => "All enrolled workers, and the other clients that have a session. Traffic is the total on all servers.",
  columns: (status) => [
    { title: "Worker", style: "name", isPlain: true, cell: (row) => worker(status, row.name) },
    { title: "State", isPlain: true, cell: (row) => badge(row.state) },
    { title: "Last seen", cell: lastSeen },
    { title: "Links to", style: "text", cell: (row) => row.links.filter((l) => l.linked).map((l) => l.server).join(", ") },
    { title: "Address", cell: (row) => row.addr || "" },
    { title: "Node", style: "text", isOptional: true, cell: ({ node }) => (node ? describeNode(node) : "") },
    { title: "In", style: "number", cell: (row) => bytes(row.bytes_in) },
    { title: "Out", style: "number", cell: (row) => bytes(row.bytes_out) },
    { title: "Version", style: "text", cell: version },
    { title: "Findings", style: "number", isOptional: true, cell: ({ findings }) => (findings ? String(findings.length) : "") },
  ],
};

/** @param {{addresses: string[], pod_cidrs: string[]}} node */
function describeNode({ addresses, pod_cidrs: pods }) {
  return [addresses[0] || "no address", " ", muted(pods.length > 0 ? `pods ${pods.join(", ")}` : "")];
}

/** @type {List<import("./api.js").Exposure>} */
export const exposures = {
  title: "Exposures",
  resource: "exposures",
  hint: "worker, name, port or reason",
  scope: ({ kind }) => (kind === "server" ? "The exposures of all workers of the cluster." : "The exposures of this client."),
  columns: (status) => [
    { title: "Exposure", style: "name", isPlain: true, cell: (row) => row.name },
    healthColumn,
    { title: "Worker", cell: (row) => worker(status, row.client) },
    { title: "Port", cell: mappedPort },
    { title: "Servers", style: "text", cell: (row) => row.servers.join(", ") },
    reasonColumn,
  ],
};

/** @param {import("./api.js").Exposure} row */
function mappedPort(row) {
  if (!row.port) return "";
  const host = row.bind && row.bind.includes(":") ? `[${row.bind}]` : row.bind;
  return withProtocol(host ? `${host}:${row.port}` : String(row.port), row);
}

/** @type {List<import("./api.js").Route>} */
export const routes = {
  title: "Routes",
  resource: "routes",
  hint: "destination, worker, state or reason",
  scope: ({ kind, name }) => (kind === "server" ? `The routes of ${name}.` : "What this client intercepts and offers."),
  columns: () => [
    { title: "Destination", style: "name", isPlain: true, cell: (row) => row.destination },
    { title: "State", isPlain: true, cell: (row) => badge(row.state) },
    { title: "Kind", cell: (row) => row.kind },
    { title: "Via", cell: via },
    { ...reasonColumn, cell: (row) => row.reason || (row.address ? `at ${row.address}: ${row.choice}` : "") },
  ],
};

/**
 * The API says `direct` both for a link between two workers and for what a server dials without a tunnel.
 * @param {import("./api.js").Route} row
 */
function via(row) {
  if (row.via !== "direct") return row.via || "";
  return row.kind === "path" ? "direct link" : "no tunnel";
}

/** @type {List<import("./api.js").Path>} */
export const paths = {
  title: "Paths",
  resource: "paths",
  hint: "machine, or line, loss, buffer, cpu or bandwidth_limit",
  scope: ({ kind }) => `The ${kind === "server" ? "cluster's" : "client's"} links that have been busy in the last ten minutes.`,
  columns: () => [
    { title: "Path", style: "name", isPlain: true, cell: (row) => `${row.from} > ${row.to}` },
    { title: "Round trip", style: "number", cell: (row) => roundTrip(row.rtt_seconds) },
    { title: "Loss", style: "number", cell: (row) => percentage(row.loss_ratio) },
    { title: "Traffic", style: "number", cell: (row) => bitRate(row.bytes_per_second) },
    { title: "Measured", cell: ({ measured_at: time }) => (Date.now() - Date.parse(time) < 5000 ? "now" : `${age(time)} ago`) },
    { title: "Limited by", style: "text", cell: (row) => (row.reason ? state(row.reason, "warn") : muted("nothing")) },
  ],
};

/** @type {List<import("./api.js").Stream>} */
export const streams = {
  title: "Streams",
  resource: "streams",
  hint: "worker, target, source or state",
  scope: ({ name }) => `The open streams on ${name}.`,
  columns: (status) => [
    { title: "Target", style: "name", isPlain: true, cell: (row) => withProtocol(row.target, row) },
    { title: "State", isPlain: true, cell: (row) => badge(row.state) },
    { title: "Kind", cell: (row) => row.kind },
    { title: "Worker", cell: (row) => worker(status, row.client) },
    { title: "ID", style: "number", cell: (row) => String(row.id) },
    { title: "Source", style: "text", cell: (row) => row.source || "" },
    { title: "In", style: "number", cell: (row) => bytes(row.bytes_in) },
    { title: "Out", style: "number", cell: (row) => bytes(row.bytes_out) },
    { title: "Age", style: "number", cell: (row) => age(row.since) },
  ],
};

/** @type {List<import("./api.js").LogEvent>} */
export const events = {
  title: "Events",
  resource: "events",
  hint: "level, message or field",
  scope: ({ name }) => `The latest log entries of each level on ${name}, since it started.`,
  columns: () => [
    { title: "Time", isPlain: true, cell: (row) => element("time", { class: "muted", title: row.time }, clock(row.time)) },
    { title: "Level", isPlain: true, cell: (row) => badge(row.level) },
    { title: "Event", style: "text event", isPlain: true, cell: (row) => row.message },
    { title: "Details", style: "text details", isPlain: true, cell: (row) => details(row.fields) },
  ],
};

/** @param {Record<string, string>} fields */
function details(fields) {
  return Object.entries(fields)
    .filter(([key]) => !["event", "instance", "generation"].includes(key))
    .filter(([key, value]) => !["suppressed=0", "reason=none"].includes(`${key}=${value}`))
    .flatMap(([key, value]) => [element("span", { class: "field" }, muted(`${key}\u00a0`), value), " "]);
}

/** @type {Map<string, List<any>>} by their name in the page's address */
export const lists = new Map(Object.entries({ workers, exposures, paths, routes, streams, events }));
