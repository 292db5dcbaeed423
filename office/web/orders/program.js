// The section of /orders where a shop connects its own software to the API.
import { webhookForm } from "/assets/orders/webhook.js";
import { copyField, el, field } from "/assets/shared/elements.js";
import { keySection } from "/assets/shared/keys.js";
import { gettext } from "/assets/shared/language.js";

const example = (key) =>
  [
    `curl ${location.origin}/gig.v1.JobService/ListJobs`,
    `-H 'authorization: Bearer ${key}'`,
    "-H 'content-type: application/json'",
    `-d '{"clientId": "(me)"}'`,
  ].join(" \\\n  ");

/** Create the section for a client's API keys and webhook. */
export function programSection(clientId) {
  const section = keySection({
    personId: clientId,
    role: "client",
    title: gettext("API keys and webhooks"),
    text: gettext(
      "An API key lets your online shop or till place and view orders for you. It works until you revoke it.",
    ),
    action: gettext("Create a key"),
    explain: (key) => [
      copyField(gettext("Key"), key),
      field(
        gettext("Try this command to list your orders"),
        el("textarea", { class: "command", readonly: true, rows: 8 }, example(key)),
      ),
    ],
  });
  const { form, load } = webhookForm(clientId);
  section.lastElementChild.append(form);
  section.addEventListener("toggle", () => section.open && load());
  return section;
}
