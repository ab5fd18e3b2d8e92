// Polls the daemon, and shows the view that the address names, such as `#workers?filter=eu-` or `#worker?name=w1`.

import { describe, getList, getStatus, poll } from "./api.js";
import { loadFleetProblems } from "./attention.js";
import { History } from "./charts.js";
import { byId, element, muted, patch } from "./dom.js";
import { clock, duration } from "./format.js";
import { badge, lists } from "./lists.js";
import { notableEvents, overview, warnings } from "./overview.js";
import { Pager } from "./pager.js";
import { workerPage } from "./worker.js";

/** @type {import("./api.js").Status | undefined} */
let status;
/** @type {import("./api.js").LogEvent[]} */
let recentEvents = [];
/** @type {import("./attention.js").FleetProblems | string} */
let fleetProblems = "loading";
let updatedAt = "";
/** Why the latest request for the status failed. */
let failure = "";
let view = "overview";
/** Whose page the view `worker` shows. */
let workerName = "";
let isPaused = false;

const figures = new History();
const refreshStatus = poll(loadStatus, { milliseconds: 1000, atMost: 1000, isPaused: () => isPaused });
const refreshRows = poll(loadRows, { milliseconds: 1000, atMost: 30000, isPaused: () => isPaused || failure !== "" });
const pager = new Pager(refreshRows);

async function loadStatus() {
  const answer = await getStatus().catch(describe);
  failure = typeof answer === "string" ? answer : "";
  if (typeof answer !== "string") {
    const isFirst = !status;
    status = answer;
    updatedAt = new Date().toISOString();
    figures.add(status, performance.now());
    if (isFirst) navigate();
  }
  render();
}

async function loadRows() {
  if (!status) return;
  if (view === "worker") return loadWorker(status, workerName);
  if (view !== "overview") return pager.refresh(status);
  fleetProblems = await loadFleetProblems(status).catch(describe);
  // If the daemon is absent, the request for the status says so.
  recentEvents = (await getList("events", notableEvents).catch(() => ({ rows: recentEvents }))).rows;
  render();
}

/**
 * @param {import("./api.js").Status} daemon
 * @param {string} name
 */
async function loadWorker(daemon, name) {
  const content = await workerPage(daemon, name).catch((error) => [element("p", { class: "alert warn" }, describe(error))]);
  if (name === workerName) patch(byId("worker"), content);
}

function offeredLists() {
  return [...lists].filter(([name]) => name !== "workers" || (status && status.kind === "server"));
}

function navigate() {
  const [name = "", query] = location.hash.slice(1).split("?");
  const parameters = new URLSearchParams(query);
  view = offeredLists().some(([offered]) => offered === (name === "worker" ? "workers" : name)) ? name : "overview";
  workerName = parameters.get("name") || "";
  patch(byId("worker"), []);
  pager.open(lists.get(view), parameters.get("filter") || "");
  render();
  refreshRows();
}

function render() {
  document.body.classList.toggle("stale", failure !== "");
  const stale = `Cannot update: ${failure}.` + (updatedAt && ` The figures are from ${clock(updatedAt)}.`);
  const alerts = failure ? [stale] : status ? warnings(status) : [];
  patch(byId("alerts"), alerts.map((text) => element("p", { class: `alert ${failure ? "bad" : "warn"}` }, text)));
  if (!status) return;
  renderHeader(status);
  byId("overview").hidden = view !== "overview";
  byId("worker").hidden = view !== "worker";
  byId("list").hidden = !lists.has(view);
  if (view === "overview") patch(byId("overview"), overview(status, figures, recentEvents, fleetProblems));
}

/** @param {import("./api.js").Status} daemon */
function renderHeader({ name, kind, version, ready, process }) {
  document.title = `${name} · gotunnel`;
  patch(byId("name"), [new Text(name)]);
  patch(byId("identity"), [
    badge(ready ? "ready" : "not ready"), muted(`${kind} ${process.build || version}, up ${duration(process.uptime_seconds)}`),
  ]);
  const tabs = [["overview", "Overview"], ...offeredLists().map(([id, list]) => [id, list.title])];
  const current = view === "worker" ? "workers" : view;
  patch(byId("tabs"), tabs.map(([id, title]) => {
    return element("a", id === current ? { href: `#${id}`, "aria-current": "page" } : { href: `#${id}` }, title);
  }));
}

addEventListener("hashchange", navigate);

byId("pause").addEventListener("click", () => {
  isPaused = !isPaused;
  byId("pause").setAttribute("aria-pressed", String(isPaused));
  if (!isPaused) refreshStatus();
});

addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || event.target === pager.search || !status) return;
  event.preventDefault();
  if (!lists.has(view)) {
    history.pushState(null, "", status.kind === "server" ? "#workers" : "#streams");
    navigate();
  }
  pager.search.select();
});
