// The language of a page. Only a page with a select called "language" has translations; others are English.
const NAMES = { en: "English", fr: "Français", de: "Deutsch" };
const select = document.getElementById("language");
const codeOf = (tag) => tag.split("-")[0].toLowerCase();

async function translations(code) {
  if (code === "en") return null;
  try { return new Map(Object.entries(await (await fetch(`/assets/messages.${code}.json`)).json())); }
  catch { return null; } // the page then stays English
}

// Some browsers report tags that Intl refuses, such as en-US@posix.
const tags = navigator.languages.flatMap((tag) => { try { return Intl.getCanonicalLocales(tag); } catch { return []; } });
const preferred = [localStorage.getItem("language") ?? "", ...tags].map(codeOf).find((code) => Object.hasOwn(NAMES, code));
const wanted = (select && preferred) || "en";
const messages = await translations(wanted);

export const language = messages ? wanted : "en";

/** The locale for Intl: with the browser's region for this language, if it has one. Undefined is the browser's own. */
export const locale = select && preferred ? tags.find((tag) => codeOf(tag) === language) ?? language : undefined;

/** Translate a message, and fill its placeholders such as {amount}. */
export const gettext = (message, values = {}) => (messages?.get(message) ?? message).replace(/\{(\w+)\}/g, (all, name) => values[name] ?? all);

/** Translate a name that the server sends, such as the kind of a pay line. An unknown one stays. */
export const translatedName = (name) => messages?.get(`name|${name}`) ?? name;

/** Translate the texts and labels that the HTML file contains. */
function translatePage() {
  const texts = document.createTreeWalker(document.documentElement, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const node = texts.currentNode, text = node.data.trim(), translated = messages.get(text.replace(/\s+/g, " "));
    if (translated) node.data = node.data.replace(text, () => translated);
  }
  for (const element of document.querySelectorAll("[aria-label]")) element.setAttribute("aria-label", gettext(element.getAttribute("aria-label")));
  document.documentElement.lang = language;
}

if (messages) translatePage();
if (select) {
  select.append(...Object.entries(NAMES).map(([code, name]) => Object.assign(new Option(name, code), { lang: code })));
  select.value = language;
  select.addEventListener("change", () => { localStorage.setItem("language", select.value); location.reload(); });
}
