// Downloads of the Platform Work Directive documents, which the server generates from the event log.
import { ask } from "/assets/shared/calls.js";
import { attempting, el, errorLine, icon, saveFile } from "/assets/shared/elements.js";
import { gettext } from "/assets/shared/language.js";

const ERRORS = {
  failed_precondition: gettext("There are no records for these months. Choose a different period."),
  resource_exhausted: gettext("The server is preparing another document. Try again in a minute."),
};

/**
 * Create a form with ``fields`` and a button that downloads the document specified by ``request()``.
 * @param {string} label
 * @param {() => api.GetReportRequest} request
 */
export function reportForm(label, request, ...fields) {
  const error = errorLine();
  const status = el("span", { class: "quiet", role: "status" });
  const download = async () => {
    status.textContent = gettext("Preparing the document. This can take a few minutes.");
    try {
      const { fileName, mediaType, content } = await ask("TransparencyService/GetReport", request());
      saveFile(fileName, mediaType, [Uint8Array.from(atob(content), (byte) => byte.charCodeAt(0))]);
      status.textContent = gettext("Downloaded {name}", { name: fileName });
    } catch (problem) {
      status.textContent = "";
      throw new Error(ERRORS[problem.code] ?? problem.message);
    }
  };
  return el(
    "form",
    { onsubmit: attempting(error, download) },
    ...fields,
    el("div", { class: "buttons" }, el("button", { type: "submit" }, icon("download"), label), status),
    error,
  );
}
