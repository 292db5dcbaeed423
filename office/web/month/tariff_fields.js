// The form fields of a price list: typed inputs for a record, and editable lists of records.
import { typedAmount } from "/assets/month/amounts.js";
import { button, choice, el, field, iconButton } from "/assets/shared/elements.js";
import { seconds } from "/assets/shared/formats.js";
import { gettext, locale } from "/assets/shared/language.js";
import { amountAttributes, market, minorUnitsOf, money } from "/assets/shared/money.js";

// Field types. Each creates a control for a value, and reads the value from the control's text or the control itself.
/** Return the type for a number that is stored in units of 1 / `scale`. Blank means unset. */
export const numberOf = (max, scale = 1) => ({
  create: (value) =>
    el("input", { type: "number", min: 0, max, step: 1 / scale, value: value === undefined ? "" : value / scale }),
  read: (text) => (text ? Math.round(text * scale) : undefined),
});
export const textOf = (attributes) => ({
  create: (value = "") => el("input", { ...attributes, value, autocomplete: "off" }),
  read: (text) => text.trim() || undefined,
});
export const choiceOf = (options) => ({
  create: (value = "") => Object.assign(choice({}, options), { value }),
  read: (text) => text || undefined,
});
export const choicesOf = (options) => ({
  create(values = []) {
    const boxes = options.map(([value, text]) =>
      el("label", { class: "check" }, el("input", { type: "checkbox", value, checked: values.includes(value) }), text),
    );
    return el("fieldset", { class: "buttons" }, ...boxes);
  },
  read: (_, group) => [...group.querySelectorAll(":checked")].map(({ value }) => value),
});
export const MONEY = {
  create: (value) => el("input", { ...amountAttributes(), value: typedAmount(value) }),
  read: (text) => minorUnitsOf(text),
};
export const OPTIONAL_MONEY = {
  create: (value) => el("input", { ...amountAttributes(), value: value === undefined ? "" : typedAmount(value) }),
  read: (text) => (text.trim() ? minorUnitsOf(text) : undefined),
};
export const MINUTES = {
  create: (value) =>
    el("input", { type: "number", min: 0, max: 1440, step: "any", value: value && seconds(value) / 60 }),
  read: (text) => (text ? `${Math.round(text * 60)}s` : undefined),
};
export const YES_OR_NO = {
  create: (checked) => el("input", { type: "checkbox", checked }),
  read: (_, box) => box.checked,
};

const DAYS = ["MONDAY", "TUESDAY", "WEDNESDAY", "THURSDAY", "FRIDAY", "SATURDAY", "SUNDAY"].map((day, index) => [
  `WEEKDAY_${day}`,
  new Date(2024, 0, 1 + index).toLocaleDateString(locale, { weekday: "short" }),
]);
const HOUR = textOf({ pattern: "([01]\\d|2[0-4]):[0-5]\\d", placeholder: "00:00" });
export const TIMES = [
  ["fromHour", gettext("From"), HOUR],
  ["untilHour", gettext("Until"), HOUR],
  ["weekdays", gettext("Only on these days"), choicesOf(DAYS)],
];

/** Create the fields for a record. Each of `columns` is [name, label, type]. `usual` has amounts to show as hints. */
export function fieldsOf(columns, record, usual) {
  const controls = columns.map(([name, , type]) => type.create(record[name]));
  const hint = (name) => gettext("Policy: {amount}", { amount: money(usual[name], market.currency) });
  const elementOf = ([name, label, type], index) => {
    const control = controls[index];
    if (type === YES_OR_NO) return el("label", { class: "check" }, control, label);
    if (!control.matches("fieldset")) return field(label, control, usual && type === MONEY && hint(name));
    control.prepend(el("legend", {}, label));
    return control;
  };
  return {
    elements: columns.map(elementOf),
    read: () =>
      Object.fromEntries(
        columns.map(([name, , type], index) => [name, type.read(controls[index].value, controls[index])]),
      ),
  };
}

/** Create an editable list of records. The fields for `conditions` are collapsed in rows that have none. */
export function listOf({ label, hint, columns, conditions = [] }, records, changed) {
  const rows = new Set();
  const add = (record) => {
    const [main, more] = [columns, conditions].map((group) => fieldsOf(group, record));
    const read = () => ({ ...record, ...main.read(), ...more.read() });
    const remove = iconButton("close", gettext("Remove this row"), () => {
      rows.delete(read);
      line.remove();
      addButton.focus();
      changed();
    });
    const line = el(
      "div",
      { class: "tariff-row" },
      ...main.elements,
      remove,
      conditions.length > 0 &&
        el(
          "details",
          { open: conditions.some(([name]) => record[name]) },
          el("summary", {}, gettext("Conditions")),
          el("div", { class: "tariff-row" }, ...more.elements),
        ),
    );
    rows.add(read);
    addButton.parentElement.before(line);
    return line;
  };
  const addEmpty = () => {
    add({}).querySelector("input, select").focus();
    changed();
  };
  const addButton = button(label, addEmpty, { icon: "add", class: "small" });
  const element = el("div", { class: "stack" }, el("p", { class: "quiet" }, hint), el("div", {}, addButton));
  for (const record of records ?? []) add(record);
  return { element, read: () => [...rows].map((read) => read()) };
}
