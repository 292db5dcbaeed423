// The form that lets a shop configure, test and remove its webhook.
import { ask } from "/assets/shared/calls.js";
import { attempting, button, copyField, el, errorLine, field, toast } from "/assets/shared/elements.js";
import { gettext } from "/assets/shared/language.js";

function reasonOf(failure, signedOut = false) {
  if (signedOut)
    return gettext(
      "The person who saved this webhook was signed out. Check the URL. Saving it will create a new signing secret.",
    );
  return failure.startsWith("HTTP ")
    ? gettext("Your server responded with {status}.", { status: failure })
    : gettext("Your server didn’t respond. Check that it has a public address and, for HTTPS, a valid certificate.");
}

/** Return the form and a function that loads the current webhook into it. */
export function webhookForm(clientId) {
  /**
   * @template {api.MethodOf<"WebhookService">} M
   * @param {M} method
   * @param {api.Request<`WebhookService/${M}`>} [fields]
   * @returns {Promise<api.Response<`WebhookService/${M}`>>}
   */
  const call = (method, fields) => ask(`WebhookService/${method}`, { clientId, ...fields });
  const input = el("input", { type: "url", required: true, maxlength: 2000, placeholder: "https://" });
  const state = el("p", { role: "status", hidden: true });
  const secret = el("div", { hidden: true });
  const error = errorLine();
  /** @type {api.Webhook} */
  let webhook;

  async function load() {
    webhook = (await call("ListWebhooks")).webhooks?.[0];
    const { url = "", failure, paused, signedOut } = webhook ?? {};
    const next = paused
      ? gettext("Messages are on hold until you save the webhook again.")
      : gettext("We’ll retry automatically.");
    input.value ||= url;
    state.textContent = failure ? `${reasonOf(failure, signedOut)} ${next}` : gettext("The webhook is active.");
    state.className = failure ? "notice warn" : "quiet";
    for (const element of [state, test, remove]) element.hidden = !webhook;
    skip.hidden = !webhook?.failedMessageId;
  }

  /** @param {Partial<api.SetWebhookRequest>} [fields] */
  async function save(fields) {
    const saved = await call("SetWebhook", { url: input.value, ...fields });
    const hint = gettext("Use this secret to verify each message’s signature.");
    secret.replaceChildren(copyField(gettext("Signing secret"), saved.secret, hint));
    secret.hidden = false;
    await load();
  }

  const action = (text, work) => button(text, attempting(error, work), { hidden: true });
  const test = action(gettext("Send a test"), async () => {
    const { failure } = await call("TestWebhook");
    if (failure) throw new Error(reasonOf(failure));
    toast(gettext("Your server accepted the test message."));
  });
  const skip = action(gettext("Skip the failed message"), () => save({ skipMessageId: webhook.failedMessageId }));
  const remove = action(gettext("Remove webhook"), async () => {
    await call("DeleteWebhook");
    input.value = "";
    input.focus();
    secret.hidden = true;
    await load();
  });
  const form = el(
    "form",
    { class: "stack", onsubmit: attempting(error, () => save()) },
    field(
      gettext("Webhook URL"),
      input,
      gettext("We send new orders and updates to this URL, including the tracking link."),
    ),
    state,
    secret,
    error,
    el("div", { class: "buttons" }, el("button", {}, gettext("Save webhook")), test, skip, remove),
  );
  return { form, load: attempting(error, load) };
}
