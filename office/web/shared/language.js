// Page translation. The language is the one that the viewer chose, falling back to the browser's.
export const LANGUAGES = { en: "English", fr: "Français", de: "Deutsch" };
const codeOf = (tag) => tag.split("-")[0].toLowerCase();

async function translations(code) {
  if (code === "en") return null;
  try {
    return new Map(Object.entries(await (await fetch(`/assets/messages.${code}.json`)).json()));
  } catch {
    return null; // fall back to English
  }
}

// Some browsers report language tags that Intl rejects, such as en-US@posix.
const tags = navigator.languages.flatMap((tag) => {
  try {
    return Intl.getCanonicalLocales(tag);
  } catch {
    return [];
  }
});
const preferred = [localStorage.getItem("language") ?? "", ...tags]
  .map(codeOf)
  .find((code) => Object.hasOwn(LANGUAGES, code));
const requestedCode = preferred ?? "en";
const messages = await translations(requestedCode);

export const language = messages ? requestedCode : "en";

/** The Intl locale, including the browser's region for this language if it has one. Undefined means browser default. */
export const locale = preferred ? (tags.find((tag) => codeOf(tag) === language) ?? language) : undefined;

const filled = (text, values) => text.replace(/\{(\w+)\}/g, (all, name) => values[name] ?? all);

/** Translate a message and fill in its placeholders, such as {amount}. */
export const gettext = (message, values = {}) => filled(messages?.get(message) ?? message, values);

/** Translate an ambiguous message, using ``context`` to select its meaning. */
export const pgettext = (context, message, values = {}) =>
  filled(messages?.get(`${context}|${message}`) ?? message, values);

const plurals = new Intl.PluralRules(language);
const counts = new Intl.NumberFormat(locale);

/** Translate a message in its singular or plural form. The {count} placeholder is filled in automatically. */
export const ngettext = (singular, plural, count, values = {}) =>
  filled((messages?.get(singular) ?? [singular, plural])[plurals.select(count) === "one" ? 0 : 1], {
    count: counts.format(count),
    ...values,
  });

/** Translate a name sent by the server, such as a pay line's kind. Unknown names are returned unchanged. */
export const translatedName = (name) => messages?.get(`name|${name}`) ?? name;

/** Translate the static text, labels and placeholders in the HTML. */
function translatePage() {
  const texts = document.createTreeWalker(document.documentElement, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const node = /** @type {Text} */ (texts.currentNode);
    const text = node.data.trim();
    const translated = messages.get(text.replace(/\s+/g, " "));
    if (translated) node.data = node.data.replace(text, () => translated);
  }
  for (const name of ["aria-label", "placeholder"]) {
    for (const element of document.querySelectorAll(`[${name}]`))
      element.setAttribute(name, gettext(element.getAttribute(name)));
  }
  document.documentElement.lang = language;
}

export function chooseLanguage(code) {
  localStorage.setItem("language", code);
  location.reload();
}

if (messages) translatePage();
