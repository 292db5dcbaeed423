// A text field that suggests options as the user types (the ARIA "combobox with list autocomplete" pattern).
import { el, field } from "/assets/shared/elements.js";

const PAUSE_MS = 180;

/**
 * Create a combobox. `search(text, signal)` resolves to an array of {title, detail, value} options, or to a message
 * explaining why there are none. `chosen(value)` is called on selection, and with null when the text changes. Enter
 * and Tab select the highlighted option.
 */
export function combobox(label, input, search, chosen) {
  const made = field(label, input);
  const list = el("ul", { id: `${input.id}-options`, role: "listbox", "aria-label": label, hidden: true });
  const status = el("p", { role: "status" });
  let options = [];
  let marked = -1;
  let timer = 0;
  let searching = null;
  for (const [name, value] of Object.entries({
    role: "combobox",
    "aria-autocomplete": "list",
    "aria-controls": list.id,
    "aria-expanded": false,
    autocomplete: "off",
    spellcheck: false,
  }))
    input.setAttribute(name, value);
  input.after(el("div", { class: "suggestions" }, list, status));

  function mark(index) {
    marked = index;
    for (const [place, item] of [...list.children].entries())
      item.setAttribute("aria-selected", String(place === index));
    if (index < 0) input.removeAttribute("aria-activedescendant");
    else input.setAttribute("aria-activedescendant", list.children[index].id);
    list.children[index]?.scrollIntoView({ block: "nearest" });
  }

  function show(results) {
    clearTimeout(timer);
    searching?.abort();
    searching = null;
    [options, status.textContent] = Array.isArray(results) ? [results, ""] : [[], results];
    list.replaceChildren(
      ...options.map(({ title, detail }, index) =>
        el(
          "li",
          { id: `${list.id}-${index}`, role: "option", onclick: () => choose(index) },
          el("span", {}, title),
          detail ? el("span", { class: "quiet" }, detail) : null,
        ),
      ),
    );
    list.hidden = !options.length;
    input.setAttribute("aria-expanded", !list.hidden);
    mark(options.length && input.value ? 0 : -1);
  }

  function choose(index) {
    const { value } = options[index];
    show([]);
    chosen(value);
  }

  function suggest(delayMs) {
    clearTimeout(timer);
    searching?.abort();
    searching = new AbortController();
    const { signal } = searching;
    timer = setTimeout(async () => {
      const results = await search(input.value.trim(), signal).catch((problem) => problem.message);
      if (!signal.aborted) show(results);
    }, delayMs);
  }

  /** Highlight the next option, or the previous one if `step` is -1. If the list is closed, open it instead. */
  function move(step) {
    if (list.hidden) {
      suggest(0);
      return;
    }
    const from = step < 0 ? Math.max(marked, 0) : marked;
    mark((from + step + options.length) % options.length);
  }

  input.addEventListener("input", () => {
    mark(-1);
    chosen(null);
    suggest(PAUSE_MS);
  });
  input.addEventListener("click", () => {
    if (list.hidden && !input.value) suggest(0);
  });
  input.addEventListener("blur", () => show([]));
  list.addEventListener("mousedown", (event) => event.preventDefault()); // keep the focus in the input
  input.addEventListener("keydown", (event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    const isOpen = !list.hidden || searching;
    if (step) move(step);
    else if (["Enter", "Tab"].includes(event.key) && marked >= 0) choose(marked);
    else if (event.key === "Escape" && isOpen) show([]);
    if (step || (isOpen && ["Enter", "Escape"].includes(event.key))) event.preventDefault();
  });
  return made;
}
