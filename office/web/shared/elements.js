// UI components shared by all pages. Their styles are in style.css.
import { gettext } from "/assets/shared/language.js";

/**
 * @template {string} Id
 * @param {Id} id
 */
export const $ = (id) => /** @type {ElementsById[Id]} */ (document.getElementById(id));

/**
 * Create an element with text or children. Text is never parsed as HTML.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 */
export function el(tag, attributes = {}, ...children) {
  const made = document.createElement(tag);
  if (made instanceof HTMLFormElement && !("novalidate" in attributes)) validateVisibleFields(made);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") made.addEventListener(name.slice(2), value);
    else if (value !== false && value != null) made.setAttribute(name, value === true ? "" : value);
  }
  made.append(...children.filter((child) => child != null && child !== false));
  return made;
}

/** Return a form's first invalid control. Hidden ones don't count, because the user can't correct them. */
export const findInvalid = (form) =>
  [...form.elements].find((control) => !control.closest("[hidden]") && !control.checkValidity());

/** @param {HTMLFormElement} form */
function validateVisibleFields(form) {
  form.noValidate = true;
  form.addEventListener("submit", (event) => {
    const invalid = findInvalid(form);
    if (!invalid) return;
    event.preventDefault();
    event.stopImmediatePropagation();
    invalid.closest("details")?.setAttribute("open", "");
    invalid.reportValidity();
  });
}

// The controls whose value the user has set.
const chosen = new WeakSet();
addEventListener("input", ({ target }) => chosen.add(target), { capture: true });

/** Treat a control's value as the user's, although they have set it by other means, such as a click on a map. */
export const markChosen = (control) => chosen.add(control);

/** Return whether the user has set a control's value, and has not cleared it again. */
export const isChosen = (control) => chosen.has(control) && Boolean(control.value);

/** Set a control's value, unless the user has chosen one. */
export function suggest(control, value) {
  if (isChosen(control)) return;
  chosen.delete(control);
  control.value = value;
}

// SVG stroke paths on a 24 × 24 grid.
const ICONS = {
  add: "M12 5v14M5 12h14",
  close: "M6 6l12 12M18 6 6 18",
  check: "m5 12.5 4.5 4.5L19 7.5",
  back: "m14.5 5-7 7 7 7",
  next: "m9.5 5 7 7-7 7",
  menu: "M4 7h16M4 12h16M4 17h16",
  search: "M17 10.5a6.5 6.5 0 1 1-13 0 6.5 6.5 0 0 1 13 0ZM15.2 15.2 20 20",
  upload: "M12 16V4M7 9l5-5 5 5M4 16v4h16v-4",
  download: "M12 4v12M7 11l5 5 5-5M4 16v4h16v-4",
  alert: "M12 4 2.5 20h19ZM12 10v4.5M12 17.3v.2",
  clock: "M21 12a9 9 0 1 1-18 0 9 9 0 0 1 18 0ZM12 7v5l3.5 2",
  copy: "M9 9h11v11H9ZM15 5V4H4v11h1",
  pin: "M12 21s7-6.2 7-11a7 7 0 0 0-14 0c0 4.8 7 11 7 11ZM14.5 10a2.5 2.5 0 1 1-5 0 2.5 2.5 0 0 1 5 0Z",
  navigate: "M20 4 4 11l7 2 2 7Z",
  phone: "M5 4h4l1.5 4.5L8 10.5a11 11 0 0 0 5.5 5.5l2-2.5L20 15v4l-1.5 1A15.5 15.5 0 0 1 4 5.5Z",
  camera: "M3 8h4l2-3h6l2 3h4v11H3ZM15.5 13a3.5 3.5 0 1 1-7 0 3.5 3.5 0 0 1 7 0Z",
  person: "M16 8a4 4 0 1 1-8 0 4 4 0 0 1 8 0ZM4.5 20.5a7.5 6 0 0 1 15 0",
  box: "M12 3 4 7.5v9L12 21l8-4.5v-9ZM4 7.5l8 4.5 8-4.5M12 12v9",
  cash: "M3 6.5h18v11H3ZM14.5 12a2.5 2.5 0 1 1-5 0 2.5 2.5 0 0 1 5 0Z",
  star: "m12 3.5 2.6 5.5 5.9.8-4.3 4.1 1.1 5.9L12 16.9l-5.3 2.9 1.1-5.9L3.5 9.8 9.4 9Z",
  layers: "M12 4 3 9l9 5 9-5ZM3 14.5l9 5 9-5",
  link: "m9.5 14.5 5-5M10.5 7 12 5.5a4.6 4.6 0 0 1 6.5 6.5L17 13.5M13.5 17 12 18.5A4.6 4.6 0 0 1 5.5 12L7 10.5",
};

/** Create an icon that is hidden from screen readers. */
export function icon(name) {
  const [svg, path] = ["svg", "path"].map((tag) => document.createElementNS("http://www.w3.org/2000/svg", tag));
  for (const [key, value] of Object.entries({ viewBox: "0 0 24 24", class: "icon", "aria-hidden": "true" }))
    svg.setAttribute(key, value);
  path.setAttribute("d", ICONS[name]);
  svg.append(path);
  return svg;
}

/**
 * Create a button. The optional ``icon`` attribute is the name of an icon to show before the text.
 * @param {string | Node} text
 * @param {((event: MouseEvent & { currentTarget: HTMLElement }) => unknown)} onclick
 * @param {{ icon?: string, [attribute: string]: unknown }} options
 */
export const button = (text, onclick, { icon: name, ...attributes } = {}) =>
  el("button", { type: "button", onclick, ...attributes }, name && icon(name), text);
export const iconButton = (name, label, onclick, attributes = {}) =>
  button(null, onclick, { icon: name, class: "plain square", "aria-label": label, title: label, ...attributes });

/** Create a badge. ``tone`` is good, warn, bad, info or offered, or empty for grey. */
export const badge = (text, tone = "") => el("span", { class: `badge ${tone}` }, text);

/** Create a short line of text, with any further paragraphs collapsed behind a "Why?" toggle. */
export function withWhy(line, ...explanation) {
  const paragraphs = explanation.filter(Boolean).map((content) => el("p", {}, content));
  if (!paragraphs.length) return el("p", {}, line);
  const summary = el("summary", {}, line, " ", el("span", {}, gettext("Why?")));
  return el("details", { class: "why" }, summary, ...paragraphs);
}

/** Fill a list with key figures. Each row is [name, value, title, dot colour, class]; the last three are optional. */
export function figures(list, rows) {
  list.replaceChildren(
    ...rows.map(([name, value, title, colour, level]) => {
      const dot = colour && el("span", { class: "dot", style: `color: var(--${colour})` });
      return el("div", { title }, el("dt", {}, dot, name), el("dd", { class: level }, value));
    }),
  );
}

/** Create the items of a fact list from [name, value] rows, skipping rows without a value. */
export const factItems = (rows) =>
  rows.filter(([, value]) => value).map(([name, value]) => el("div", {}, el("dt", {}, name), el("dd", {}, value)));
export const factList = (rows) => el("dl", { class: "facts-list" }, ...factItems(rows));

/** Create a table from rows of cells. A cell is text or [text, "number"]. */
export function table(caption, heads, rows) {
  const cell = (tag, content) => {
    const [text, kind] = Array.isArray(content) ? content : [content, null];
    return el(tag, { class: kind, scope: tag === "th" ? "col" : null }, text);
  };
  return el(
    "table",
    {},
    el("caption", {}, caption),
    el("thead", {}, el("tr", {}, ...heads.map((head) => cell("th", head)))),
    el("tbody", {}, ...rows.map((row) => el("tr", {}, ...row.map((content) => cell("td", content))))),
  );
}

let fields = 0;

/** Wrap an input, select or textarea in a labelled field. ``hint`` is shown below the control. */
export function field(label, control, hint = "") {
  const id = `field-${++fields}`;
  control.id = id;
  if (hint) control.setAttribute("aria-describedby", `${id}-hint`);
  return el(
    "div",
    { class: "field" },
    el("label", { for: id }, label),
    control,
    hint ? el("small", { class: "quiet", id: `${id}-hint` }, hint) : null,
  );
}

/** Attributes for a phone number input. */
export const PHONE = {
  type: "tel",
  maxlength: 32,
  pattern: "[+\\(0-9][0-9 \\(\\).\\/\\-]{2,31}",
  title: gettext("Enter a phone number, such as +376 123 456."),
  autocomplete: "off",
};

export const phoneLink = (phone) => phone && el("a", { href: `tel:${phone.replaceAll(/\(0\)|[^\d+]/g, "")}` }, phone);

/** Create a select with [value, text] options. */
export const choice = (attributes, options) =>
  el("select", attributes, ...options.map(([value, text]) => el("option", { value }, text)));

/** Create a month input. Some browsers show a text field instead of a picker. */
export const monthInput = (attributes = {}) =>
  el("input", { type: "month", pattern: "2\\d{3}-(0[1-9]|1[0-2])", placeholder: "2027-01", ...attributes });

/** Create a line for error messages, which screen readers announce. */
export const errorLine = () => el("p", { class: "error", role: "alert" });

/** Wrap ``work`` in a click or submit handler that ignores events while busy and shows any error in ``line``. */
export function attempting(line, work) {
  let isBusy = false;
  return async (event) => {
    event?.preventDefault();
    if (isBusy) return;
    const control = event?.submitter ?? event?.currentTarget;
    isBusy = true;
    control?.setAttribute("aria-busy", "true");
    line.textContent = "";
    try {
      await work(event);
    } catch (problem) {
      line.textContent = problem.message;
      line.toggleAttribute("data-unreachable", Boolean(problem.isUnreachable));
    }
    isBusy = false;
    control?.removeAttribute("aria-busy");
  };
}

/** Clear the errors from `attempting` that say that the server can't be reached. */
export function clearUnreachableErrors() {
  for (const line of document.querySelectorAll("[data-unreachable]")) line.textContent = "";
}

const DOUBLE_TAP_MS = 700;

/** For a moment, let taps pass through any button that takes the place of the one that has just been tapped. */
function ignoreSecondTap(tapped) {
  const [box, text, successors] = [tapped.getBoundingClientRect(), tapped.textContent, new Set()];
  const observer = new MutationObserver(() => {
    for (const other of document.querySelectorAll("button:not(.settling)")) {
      const { left, right, top, bottom } = other.getBoundingClientRect();
      const overlaps = left < box.right && right > box.left && top < box.bottom && bottom > box.top;
      if (overlaps && (other !== tapped || other.textContent !== text)) successors.add(other);
    }
    for (const other of successors) other.classList.toggle("settling", true);
  });
  observer.observe(document.body, { subtree: true, childList: true, attributeFilter: ["hidden", "open"] });
  setTimeout(() => {
    observer.disconnect();
    for (const other of successors) other.classList.remove("settling");
  }, DOUBLE_TAP_MS);
}

// A click can move another button under the pointer. Stop the second click of a double click from pressing that button.
let clicked = null;
addEventListener(
  "click",
  (event) => {
    const control = /** @type {Element} */ (event.target).closest("button");
    if (event.detail < 2) clicked = control;
    if (!control || !event.detail) return;
    if (["touch", "pen"].includes(event.pointerType) || matchMedia("(pointer: coarse)").matches)
      return ignoreSecondTap(control);
    if (control === clicked) return;
    event.preventDefault();
    event.stopPropagation();
  },
  { capture: true },
);

/**
 * Return a function that restores the keyboard focus if the currently focused control has since been removed. The
 * focus moves to the control's replacement, matched by ID or text, or otherwise to the nearest focusable heading.
 */
export function rememberFocus() {
  const focused = document.activeElement;
  const around = [];
  for (let ancestor = focused; ancestor; ancestor = ancestor.parentElement) around.push(ancestor);
  return () => {
    if (focused.isConnected || document.activeElement !== document.body) return;
    const left = around.filter((ancestor) => ancestor.isConnected);
    const nameOf = (control) => control.id || control.textContent;
    const alike = [...left[0].querySelectorAll("a, button")].filter((control) => nameOf(control) === nameOf(focused));
    const heading = left.map((ancestor) => ancestor.querySelector(":is(h1, h2, h3)[tabindex]")).find(Boolean);
    (alike.length === 1 ? alike[0] : heading)?.focus({ preventScroll: true });
  };
}

let dialogs = 0;

/** Return whether closing a dialog would lose something that the user has entered in one of its forms. */
const hasEntries = (dialog) =>
  [...dialog.querySelectorAll("form :is(input:not([type=radio], [type=checkbox]), textarea, select)")].some(isChosen);

/** Close a dialog at the user's request, but ask first if that would discard their entries. */
export async function dismiss(dialog) {
  if (!hasEntries(dialog) || (await choose(gettext("Discard what you entered?"), [], { discard: gettext("Discard") })))
    dialog.close();
}

/** Open and return a modal dialog that is removed from the page when it closes. ``size`` is "narrow", "wide" or "". */
export function openDialog(title, content, size = "") {
  const heading = el("h2", { id: `dialog-${++dialogs}`, tabindex: "-1" }, title);
  const dialog = el(
    "dialog",
    { class: size, "aria-labelledby": heading.id, onclose: () => dialog.remove() },
    el(
      "div",
      { class: "title" },
      heading,
      iconButton("close", gettext("Close"), () => dismiss(dialog)),
    ),
    ...[content].flat(),
  );
  const askFirst = (event) => {
    if (!hasEntries(dialog) || event.defaultPrevented || !event.cancelable) return;
    event.preventDefault();
    dismiss(dialog);
  };
  dialog.addEventListener("cancel", askFirst);
  // Browsers don't let a page prevent two "cancel" events in a row, so catch the key itself too.
  dialog.addEventListener("keydown", (event) => event.key === "Escape" && askFirst(event));
  document.body.append(dialog);
  dialog.addEventListener("close", rememberFocus());
  dialog.showModal();
  (dialog.querySelector("[autofocus]") ?? heading).focus({ preventScroll: true });
  return dialog;
}

/** Ask to confirm something irreversible. Resolves to the chosen key of ``answers``, or "" if dismissed. */
export function choose(title, content, answers) {
  const buttons = el(
    "div",
    { class: "buttons end" },
    button(gettext("Back"), () => dialog.close(), { autofocus: true }),
    ...Object.entries(answers).map(([name, text]) => button(text, () => dialog.close(name), { class: "danger" })),
  );
  const dialog = openDialog(title, [...content, buttons], "narrow");
  return new Promise((resolve) => dialog.addEventListener("close", () => resolve(dialog.returnValue)));
}

const TOAST_MS = 6000;
let toastTimer = 0;

/** Show a short message that disappears after a few seconds. */
export function toast(text) {
  $("toast").textContent = text;
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => {
    $("toast").textContent = "";
  }, TOAST_MS);
}
document.body.append(el("p", { id: "toast", role: "status" }));

/** Create a read-only text field, such as for a link, with a copy button. */
export function copyField(label, text, hint = "") {
  const input = el("input", { readonly: true, value: text, onfocus: () => input.select() });
  const made = field(label, input, hint);
  const copy = button(
    gettext("Copy"),
    async () => {
      input.select();
      // The Clipboard API is only available over HTTPS.
      await (navigator.clipboard?.writeText(text) ?? document.execCommand("copy"));
      copy.replaceChildren(icon("check"), gettext("Copied"));
    },
    { icon: "copy" },
  );
  made.children[0].after(el("div", { class: "joined" }, input, copy));
  return made;
}

/** Save a file as a browser download. ``parts`` is the content, as strings or byte arrays. */
export function saveFile(name, type, parts) {
  const href = URL.createObjectURL(new Blob(parts, { type }));
  el("a", { href, download: name }).click();
  URL.revokeObjectURL(href);
}

const drawn = new WeakMap();

/**
 * Render ``items`` into a list. Only changed items are redrawn, and the keyboard focus stays on the same item.
 * @template T
 * @param {HTMLElement} list
 * @param {T[]} items
 * @param {(item: T) => unknown} keyOf
 * @param {(item: T) => Element} draw
 */
export function showItems(list, items, keyOf, draw) {
  const known = drawn.get(list) ?? new Map();
  const next = new Map();
  const focused = document.activeElement;
  const controls = (element) => [element, ...element.querySelectorAll("a, button, input")];
  let refocus = null;
  for (const item of items) {
    const key = keyOf(item);
    const text = JSON.stringify(item);
    const old = known.get(key);
    const element = old?.text === text ? old.element : draw(item);
    if (old?.element.contains(focused)) refocus = controls(element)[controls(old.element).indexOf(focused)];
    next.set(key, { text, element });
  }
  const elements = [...next.values()].map(({ element }) => element);
  const remaining = new Set(elements);
  for (const child of [...list.children]) if (!remaining.has(child)) child.remove();
  for (const [place, element] of elements.entries())
    if (list.children[place] !== element) list.insertBefore(element, list.children[place] ?? null);
  if (refocus && refocus !== document.activeElement) refocus.focus({ preventScroll: true });
  drawn.set(list, next);
}

/** Load a script or style sheet on demand. Resolves once it has loaded. */
export const loaded = (tag, attributes) =>
  new Promise((resolve, reject) => {
    const element = el(tag, attributes);
    element.addEventListener("load", resolve);
    element.addEventListener("error", () =>
      reject(new Error(`${attributes.src ?? attributes.href} could not be loaded`)),
    );
    document.head.prepend(element); // before style.css, so that the rules in style.css take precedence
  });

/** Resolve a colour variable from style.css in the current theme. */
export function colour(name) {
  probe.style.color = `var(--${name})`;
  return getComputedStyle(probe).color;
}
const probe = document.body.appendChild(el("span", { hidden: true }));

/** Run ``changed()`` whenever the page switches between the light and dark themes. */
export function onThemeChange(changed) {
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", changed);
  new MutationObserver(changed).observe(document.documentElement, { attributeFilter: ["data-theme"] });
}
