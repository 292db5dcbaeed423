// The questions about a web shop's export: which statuses need a delivery, and which column has the cash.
import { button, choice, el, field } from "/assets/shared/elements.js";
import { gettext } from "/assets/shared/language.js";

const ANSWERS = [
  ["", gettext("Choose…")],
  ["true", gettext("Deliver")],
  ["false", gettext("Don’t deliver")],
];

/** Lets the user say which statuses need a delivery. `chosen` lists their answers. */
export class StatusChoices {
  /** @type {api.StatusMeaning[]} */
  chosen = [];
  #fields = el("div", { class: "meanings" });
  element = el("details", { hidden: true }, el("summary", {}, gettext("Which orders need a delivery?")), this.#fields);

  /** `changed()` is called after each answer. */
  constructor(changed) {
    this.changed = changed;
  }

  /** Clear the answers when the client changes. */
  reset() {
    this.chosen = [];
    this.show({});
  }

  /**
   * Show a response's statuses. If they are the same as before, fields keep their place and focus.
   * @param {api.ImportJobsResponse} response
   */
  show({ statuses = [] }) {
    const answers = new Map(statuses.map(({ text, isOpen }) => [text, String(isOpen ?? "")]));
    const selects = () => [...this.#fields.querySelectorAll("select")];
    if (selects().length !== answers.size || selects().some(({ name }) => !answers.has(name)))
      this.#fields.replaceChildren(...[...answers.keys()].map((text) => this.#field(text)));
    for (const select of selects()) select.value = answers.get(select.name);
    this.element.hidden = !answers.size;
    if ([...answers.values()].includes("")) this.element.open = true;
  }

  #field(text) {
    const onchange = ({ target }) => {
      this.chosen = this.chosen.filter((status) => status.text !== text);
      if (target.value) this.chosen.push({ text, isOpen: target.value === "true" });
      this.changed();
    };
    return field(text, choice({ name: text, onchange }, ANSWERS));
  }
}

/** Create the offer to use the column `heading` for orders that are paid on delivery. */
export const cashSuggestion = (heading, accept) =>
  el(
    "div",
    { class: "notice warn stack" },
    el("p", {}, gettext("Some orders are paid on delivery. Customers who have already paid won’t be charged again.")),
    el("div", { class: "buttons" }, button(gettext("Collect the amount in “{heading}”", { heading }), accept)),
  );
