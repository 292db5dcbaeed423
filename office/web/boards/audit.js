// The dashboard row for the latest `gig audit` result. It doesn't use Prometheus, so worker representatives see it too.
import { el } from "/assets/shared/elements.js";
import { minutes } from "/assets/shared/formats.js";
import { gettext, locale, pgettext } from "/assets/shared/language.js";

const VERDICTS = {
  AUDIT_VERDICT_FOUND: pgettext("audit", "Found"),
  AUDIT_VERDICT_NOT_FOUND: pgettext("audit", "Not found"),
  AUDIT_VERDICT_TOO_LITTLE_DATA: pgettext("audit", "Not enough data"),
};
const tenths = new Intl.NumberFormat(locale, { minimumFractionDigits: 1, maximumFractionDigits: 1 });

function describeEffect(tile, { verdict, effect, low, high }) {
  if (effect == null) return [];

  const withUnit = (value) => `${tenths.format(value)}\u00a0${pgettext("board", tile.unit)}`;
  const inWords = (value) => `${withUnit(value)} ${pgettext("board", tile.meaning)}`;
  if (verdict === "AUDIT_VERDICT_NOT_FOUND")
    return [el("p", {}, gettext("at most {effect}", { effect: inWords(Math.max(high, -low)) }))];

  const interval = gettext("Confidence interval: {low} to {high}", { low: tenths.format(low), high: withUnit(high) });
  return [el("p", {}, inWords(effect)), el("p", { class: "quiet" }, interval)];
}

function createTile(tile, finding) {
  return el(
    "article",
    { class: "card finding" },
    el("h3", {}, pgettext("board", tile.title)),
    el("strong", { class: finding.verdict === "AUDIT_VERDICT_FOUND" ? "error" : null }, VERDICTS[finding.verdict]),
    ...describeEffect(tile, finding),
  );
}

/** Return the row's content for an AuditSummary, which is null if the market has never been audited. */
export function describeAudit(tiles, audit) {
  if (!audit)
    return [
      el("p", { class: "quiet" }, gettext("No audit results yet. An operator can run “gig audit” to generate them.")),
    ];

  const age = minutes(Math.max(60, (Date.now() - Date.parse(audit.createTime)) / 1000));
  const text = gettext(
    "The last audit ran {age} ago and covered up to 7 days of offers. It shows differences, but not what caused them.",
    {
      age,
    },
  );
  const cards = tiles.flatMap((tile) =>
    audit.findings.filter(({ test }) => test === tile.name).map((finding) => createTile(tile, finding)),
  );
  return [el("p", { class: "quiet" }, text), el("div", { class: "tiles" }, ...cards)];
}
