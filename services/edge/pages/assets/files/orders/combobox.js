// A text field that suggests options while somebody types (the ARIA pattern "combobox with list autocomplete").
import { el, field } from "/assets/shared/elements.js";

const PAUSE_MS = 180;

/** Create the field. ``search(text, signal)`` resolves to options, [{title, detail, value}], or to a sentence that says why there are none.
 * ``chosen(value)`` runs for a choice, and with null when the text changes. Enter and Tab choose the marked option. */
export function combobox(label, input, search, chosen) {
  const made = field(label, input),
    list = el("ul", { id: `${input.id}-options`, role: "listbox", "aria-label": label, hidden: true }),
    status = el("p", { role: "status" });
  let options = [],
    marked = -1,
    timer = 0,
    searching = null;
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
    for (const [place, item] of [...list.children].entries()) item.setAttribute("aria-selected", place === index);
    if (index < 0) input.removeAttribute("aria-activedescendant");
    else input.setAttribute("aria-activedescendant", list.children[index].id);
    list.children[index]?.scrollIntoView({ block: "nearest" });
  }

  function show(found) {
    clearTimeout(timer);
    searching?.abort();
    searching = null;
    [options, status.textContent] = Array.isArray(found) ? [found, ""] : [[], found];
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
      const found = await search(input.value.trim(), signal).catch((problem) => problem.message);
      if (!signal.aborted) show(found);
    }, delayMs);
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
  list.addEventListener("mousedown", (event) => event.preventDefault()); // the focus stays in the field
  input.addEventListener("keydown", (event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key],
      isOpen = !list.hidden || searching;
    if (step && list.hidden) suggest(0);
    else if (step) mark((Math.max(marked, step < 0 ? 0 : -1) + step + options.length) % options.length);
    else if (["Enter", "Tab"].includes(event.key) && marked >= 0) choose(marked);
    else if (event.key === "Escape" && isOpen) show([]);
    if (step || (isOpen && ["Enter", "Escape"].includes(event.key))) event.preventDefault();
  });
  return made;
}
