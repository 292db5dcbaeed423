// The page for courier representatives: the policy, documents and market-wide measures. It shows no data about
// individuals.
import { startBoards } from "/assets/boards/boards.js";
import { ask, loadMarket, rebuildingText } from "/assets/shared/calls.js";
import { $, choice, copyField, el, field, monthInput } from "/assets/shared/elements.js";
import { startPage } from "/assets/shared/frame.js";
import { keySection } from "/assets/shared/keys.js";
import { gettext } from "/assets/shared/language.js";
import { followPolicy } from "/assets/shared/notice.js";
import { reportForm } from "/assets/shared/reports.js";

const REFRESH_MS = 15_000;
let boards = null;

/** @param {api.OwnMeasure} measure */
const valuesByKey = ({ values = [] }) =>
  Object.fromEntries(values.map((part) => [part.name, part.minorUnits ?? part.value]));

async function followMeasures(seesCurves) {
  let notice = "";
  try {
    const [{ measures = [], audit = null }] = await Promise.all([
      ask("TransparencyService/GetMarketMeasures"),
      loadMarket(),
    ]);
    boards ??= await startBoards($("boards"), seesCurves);
    boards.showValues(Object.fromEntries(measures.map((measure) => [measure.slug, valuesByKey(measure)])), { audit });
    if (!measures.length && !seesCurves) notice = gettext("Metrics appear once ten couriers have completed a job.");
  } catch (problem) {
    notice = rebuildingText(problem) || problem.message;
  }

  if ($("measures-text").textContent !== notice) $("measures-text").textContent = notice;
  setTimeout(() => followMeasures(seesCurves), REFRESH_MS);
}

function documentsForm() {
  const kind = choice({}, [
    ["REPORT_KIND_NOTICE", gettext("Notice of automated systems")],
    ["REPORT_KIND_EVALUATION", gettext("Evaluation of automated decisions")],
    ["REPORT_KIND_AUTHORITY", gettext("Report on platform work")],
  ]);
  const format = choice(
    {},
    ["PDF", "HTML", "JSON"].map((name) => [`REPORT_FORMAT_${name}`, name]),
  );
  const [first, last] = [monthInput(), monthInput()];
  first.addEventListener("change", () => {
    last.min = first.value;
  });
  /** @returns {api.GetReportRequest} */
  const request = () => ({
    kind: /** @type {api.ReportKind} */ (kind.value),
    format: /** @type {api.ReportFormat} */ (format.value),
    firstMonth: first.value,
    lastMonth: last.value,
  });
  return reportForm(
    gettext("Download"),
    request,
    field(gettext("Document"), kind),
    el(
      "div",
      { class: "fields" },
      field(gettext("First month"), first, gettext("Leave blank for no start date")),
      field(gettext("Last month"), last, gettext("Leave blank to include today")),
      field(gettext("Format"), format),
    ),
  );
}

function witnessSection({ person_id: personId, role }) {
  const section = keySection({
    personId,
    role,
    title: gettext("Check records for tampering"),
    text: gettext(
      "Run a check from your own computer to detect changes to past times, amounts or decisions. The key works until it’s revoked.",
    ),
    action: gettext("Create a key"),
    explain: (key) => [
      copyField(gettext("Run this command every hour"), `GIG_TOKEN=${key} gig log witness ${location.origin}`),
    ],
  });
  section.classList.add("wide");
  return section;
}

const viewer = await startPage(["operator", "researcher", "representative"]);
$("documents").append(documentsForm());
if (viewer.role === "representative") $("documents").after(witnessSection(viewer));
followPolicy();
followMeasures(viewer.role === "operator");
