// A collapsible section in which a person creates and revokes API keys.

import { ask } from "/assets/shared/calls.js";
import { attempting, button, el, errorLine, openDialog } from "/assets/shared/elements.js";
import { shortTime } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { write } from "/assets/shared/writes.js";

/** Create the section. ``action`` labels the create button, and ``explain(key)`` renders a newly created key. */
export function keySection({ personId, role, title, text, action, explain }) {
  const purpose = { forTracker: role === "courier", forWitness: role === "representative" };
  /** @param {api.Device} device */
  const isWanted = ({ kind, roles }) => kind.endsWith("_KEY") && roles.includes(role);
  const list = el("ul", { class: "keys stack", hidden: true });
  const error = errorLine();
  const load = async () => {
    const { devices = [] } = await ask("AccessService/ListDevices", { personId });
    list.replaceChildren(...devices.filter(isWanted).map((key) => keyItem(key, load)));
    list.hidden = !list.children.length;
  };
  const create = attempting(error, async () => {
    const { key } = await write("AccessService/CreateKey", { personId, ...purpose });
    const warning = el("p", { class: "notice warn" }, gettext("This is only shown once. Keep it secret."));
    openDialog(title, el("div", { class: "stack" }, warning, ...explain(key)));
    await load();
  });
  const section = el(
    "details",
    { class: "card", ontoggle: attempting(error, () => section.open && load()) },
    el("summary", {}, title),
    el(
      "div",
      { class: "stack" },
      el("p", {}, text),
      list,
      error,
      el("div", { class: "buttons" }, button(action, create, { icon: "add" })),
    ),
  );
  return section;
}

/** @param {api.Device} device */
function keyItem({ personId, deviceId, signInTime, seenTime }, onRevoked) {
  const name = gettext("Created: {time}", { time: shortTime(signInTime) });
  const confirm = () => {
    const error = errorLine();
    const revoke = attempting(error, async () => {
      await write("AccessService/SignOut", { personId, deviceId });
      await onRevoked();
      dialog.close();
    });
    const dialog = openDialog(
      gettext("Revoke this access?"),
      [
        el("p", {}, gettext("Any app using this key will stop working immediately.")),
        error,
        el("div", { class: "buttons end" }, button(gettext("Revoke"), revoke, { class: "danger" })),
      ],
      "narrow",
    );
  };
  const used = seenTime && el("p", { class: "quiet" }, gettext("Last used: {time}", { time: shortTime(seenTime) }));
  return el(
    "li",
    { class: "buttons" },
    el("div", {}, name, used),
    button(gettext("Revoke"), confirm, { class: "small" }),
  );
}
