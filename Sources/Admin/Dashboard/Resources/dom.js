// Builds elements. Strings become text nodes and are never parsed as markup.

/** @typedef {Node | string} Content */

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => Content | Content[]} cell
 * @property {string} [style] the cells' classes
 * @property {boolean} [isPlain] on a phone, the cell needs no title
 * @property {boolean} [isOptional] left out if all its cells are empty
 */

/** @param {string} id */
export function byId(id) {
  const found = document.getElementById(id);
  if (!found) throw new Error(`the page has no element #${id}`);
  return found;
}

/**
 * @param {string} tag
 * @param {Record<string, string>} attributes
 * @param {Content[]} children
 */
export function element(tag, attributes, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children.filter((child) => child !== ""));
  return made;
}

/** @param {Content[]} children */
export function muted(...children) {
  return element("span", { class: "muted" }, ...children);
}

/**
 * A word with a coloured dot.
 * @param {string} text
 * @param {string} tone a class that sets `--tone`
 */
export function state(text, tone) {
  return element("span", { class: `state ${tone}` }, text);
}

/**
 * @param {Content[]} heading
 * @param {Node[]} content
 */
export function section(heading, ...content) {
  return element("section", {}, element("h2", {}, ...heading), ...content);
}

/**
 * @param {string} title
 * @param {string} value
 * @param {Content[]} detail
 * @param {{tone?: string, chart?: Node}} options
 */
export function tile(title, value, detail, { tone = "", chart } = {}) {
  return element(
    "div", { class: "panel tile", "data-tile": title.toLowerCase() },
    element("h3", {}, title), element("p", { class: `value ${tone}` }, value), muted(...detail), chart || "");
}

/**
 * @template Row
 * @param {Column<Row>[]} allColumns
 * @param {Row[]} rows
 * @param {string} emptyText
 */
export function table(allColumns, rows, emptyText) {
  if (rows.length === 0) return element("p", { class: "panel empty" }, emptyText);
  const columns = allColumns.filter((column) => !column.isOptional || rows.some((row) => column.cell(row) !== ""));
  const head = columns.map(({ title, style = "" }) => element("th", { class: style, scope: "col" }, title));
  const body = rows.map((row) => element("tr", {}, ...columns.map(({ title, cell, style = "", isPlain }) => {
    return element("td", isPlain ? { class: style } : { class: style, "data-label": title }, ...[cell(row)].flat());
  })));
  const content = element("table", {}, element("thead", {}, element("tr", {}, ...head)), element("tbody", {}, ...body));
  return element("div", { class: "panel" }, content);
}

/**
 * Makes the children of `parent` equal to `wanted`. Keeps the nodes that it can, and with them focus and selected text.
 * @param {Element} parent
 * @param {Node[]} wanted
 */
export function patch(parent, wanted) {
  const present = [...parent.childNodes];
  wanted.forEach((node, index) => {
    const old = present[index];
    if (!old) parent.append(node);
    else if (old.isEqualNode(node)) return;
    else if (old instanceof Element && node instanceof Element && old.tagName === node.tagName) patchElement(old, node);
    else old.replaceWith(node);
  });
  for (const surplus of present.slice(wanted.length)) surplus.remove();
}

/**
 * @param {Element} old
 * @param {Element} wanted
 */
function patchElement(old, wanted) {
  for (const name of old.getAttributeNames()) if (!wanted.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  patch(old, [...wanted.childNodes]);
}
