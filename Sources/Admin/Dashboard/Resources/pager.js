// Shows one page of a list. The daemon filters and pages, so that the cost does not grow with the rows that are not shown.

import { describe } from "./api.js";
import { byId, element, patch } from "./dom.js";
import { count } from "./format.js";
import { layOut, loadPage } from "./lists.js";

const pageSize = 50;

export class Pager {
  /** @param {() => void} onChange called when the user has asked for other rows */
  constructor(onChange) {
    /** @type {import("./lists.js").List<unknown> | undefined} */
    this.list = undefined;
    this.offset = 0;
    this.total = 0;
    this.onChange = onChange;
    this.search = /** @type {HTMLInputElement} */ (byId("search"));
    this.search.addEventListener("input", () => {
      const query = this.search.value ? `?${new URLSearchParams({ filter: this.search.value })}` : "";
      history.replaceState(null, "", location.hash.split("?")[0] + query);
      this.offset = 0;
      onChange();
    });
    byId("previous").addEventListener("click", () => this.turn(-pageSize));
    byId("next").addEventListener("click", () => this.turn(pageSize));
  }

  /**
   * @param {import("./lists.js").List<unknown> | undefined} list
   * @param {string} filter
   */
  open(list, filter) {
    this.list = list;
    this.offset = 0;
    this.total = 0;
    this.search.value = filter;
    this.search.placeholder = list ? `Search by ${list.hint}` : "";
    this.show([]);
  }

  /** @param {import("./api.js").Status} status */
  async refresh(status) {
    const { list, offset } = this;
    if (!list) return;
    const filter = this.search.value.trim();
    const page = await loadPage(list, status, { filter, offset, limit: pageSize }).catch(describe);
    if (list !== this.list || offset !== this.offset) return;
    if (typeof page === "string") return this.showError(page);
    this.total = page.total;
    // The list has shrunk below this page.
    if (page.rows.length === 0 && offset > 0) {
      this.offset = Math.max(0, Math.ceil(page.total / pageSize) - 1) * pageSize;
      if (this.offset !== offset) return this.onChange();
    }
    const emptyText = `No ${list.title.toLowerCase()}${filter ? ` match “${filter}”` : ""}.`;
    this.show([layOut(list, list.columns(status), page.rows, emptyText), element("p", { class: "note" }, list.scope(status))]);
    if (list.countLines && page.rows.length > 0) {
      const lines = list.countLines(page.rows);
      const range = page.total > page.rows.length ? `, with ${list.title.toLowerCase()} ${byId("range").textContent}` : "";
      byId("range").textContent = `${count(lines)} ${lines === 1 ? "row" : "rows"}${range}`;
    }
  }

  /** @param {number} step */
  turn(step) {
    if (!this.canTurn(step)) return;
    this.offset += step;
    this.onChange();
  }

  /** @param {number} step */
  canTurn(step) {
    return this.offset + step >= 0 && this.offset + step < this.total;
  }

  /** @param {Node[]} content */
  show(content) {
    const last = Math.min(this.total, this.offset + pageSize);
    byId("range").textContent = this.total > 0 ? `${count(this.offset + 1)}–${count(last)} of ${count(this.total)}` : "";
    // Not `disabled`, which would take the keyboard focus away on the last page.
    byId("previous").setAttribute("aria-disabled", String(!this.canTurn(-pageSize)));
    byId("next").setAttribute("aria-disabled", String(!this.canTurn(pageSize)));
    patch(byId("list-error"), []);
    patch(byId("rows"), content);
  }

  /** @param {string} reason */
  showError(reason) {
    patch(byId("list-error"), [element("p", { class: "alert warn" }, `This list is not up to date: ${reason}`)]);
  }
}
