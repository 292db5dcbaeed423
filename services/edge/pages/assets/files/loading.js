// Load large libraries after the rest of the page.
import { el } from "/assets/page.js";

/** Add an element that loads a file to the page. Resolves once the file is loaded. */
export const loaded = (tag, attributes) => new Promise((resolve, reject) => {
  const element = el(tag, attributes);
  element.addEventListener("load", resolve);
  element.addEventListener("error", () => reject(new Error(`${attributes.src ?? attributes.href} could not be loaded`)));
  document.head.append(element);
});
