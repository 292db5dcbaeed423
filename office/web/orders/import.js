// Spreadsheet import for operators and clients. It previews the rows with their errors, then places the jobs.

import { ColumnChoices, differenceLine, understood } from "/assets/orders/columns.js";
import { AddressField, ClientField, kindChoice, sentenceOf, violationsOf } from "/assets/orders/fields.js";
import { cashSuggestion, StatusChoices } from "/assets/orders/statuses.js";
import { ask, loadMarket, requestId } from "/assets/shared/calls.js";
import { attempting, badge, button, el, errorLine, icon, openDialog, table, toast } from "/assets/shared/elements.js";
import { jobState, placeName } from "/assets/shared/formats.js";
import { gettext, language, ngettext } from "/assets/shared/language.js";
import { market, minorUnits, money, moneyOf, sum } from "/assets/shared/money.js";
import { viewerId } from "/assets/shared/session.js";
import { write } from "/assets/shared/writes.js";

const MAX_FILE_BYTES = 512 * 1024;
const [SKIPPED, MISSING, CANCELLED] = ["SKIPPED", "MISSING", "CANCELLED"].map((name) => `IMPORT_STATUS_${name}`);
const CLOSED = "IMPORT_STATUS_CLOSED";
const BEFORE_PICKUP = ["SCHEDULED", "QUEUED", "ASSIGNED", "AT_PICKUP"].map((name) => `JOB_STATE_${name}`);
/** @param {api.ImportedRow} row */
const isWithdrawn = (row) =>
  row.status === MISSING || (row.status === CANCELLED && BEFORE_PICKUP.includes(row.jobState));
// Limit the list of ignored columns, because web shop exports have dozens that an order doesn't need.
const SHOWN_COLUMNS = 8;
const [DIFFERS, CHANGED, ASKED] = ["DIFFERS", "CHANGED", "CHANGE_ASKED"].map((name) => `IMPORT_STATUS_${name}`);
const SHOWN_CANDIDATES = 3;
const [NEW, PLACED, ALREADY] = ["NEW", "PLACED", "ALREADY_IMPORTED"].map((name) => `IMPORT_STATUS_${name}`);

/**
 * Open the import dialog for the client `clientId`, which an operator can change. `onImported(rows)` is called with the
 * rows that were placed.
 */
export async function openImport({ clientId = "", onImported = () => {} } = {}) {
  try {
    new Import(await loadMarket(), clientId, onImported).open();
  } catch (problem) {
    toast(problem.message);
  }
}

/** Create a link to a CSV template with the column headings. French and German spreadsheets expect semicolons. */
function templateLink() {
  const names = gettext(
    "Reference, Address, Contact, Phone, Notes, Date, Pickup from, Deliver from, Deliver by, Parcels, Cash to collect, Proof, Pickup address",
  );
  const content = `\ufeff${names.replaceAll(", ", language === "en" ? "," : ";")}\r\n`;
  return el(
    "a",
    { href: `data:text/csv;charset=utf-8,${encodeURIComponent(content)}`, download: "orders.csv" },
    gettext("Download a template"),
  );
}

const base64 = (file) =>
  new Promise((resolve, reject) => {
    Object.assign(new FileReader(), {
      onload: ({ target }) => resolve(target.result.split(",").at(-1)),
      onerror: ({ target }) => reject(target.error),
    }).readAsDataURL(file);
  });

/**
 * Return "pickup" or "dropoff" if a row has an address error that the user can fix by choosing another place.
 * @param {api.ImportedRow} row
 */
const endOf = ({ error }) =>
  error?.reason.startsWith("ADDRESS_") ? { address: "dropoff", pickup: "pickup" }[error.column] : undefined;

/**
 * Return a key for a row's unresolved address that stays the same even if the row moves within the file.
 * @param {api.ImportedRow} row
 */
function questionOf(row) {
  const { clientId, spec } = row;
  const end = endOf(row);
  return end && JSON.stringify([clientId, spec[end].address, spec.reference, spec.content?.dropoff?.contactName, end]);
}

/** Append the file's address to a chosen place's label if they differ, because couriers and later imports need it. */
function withAddress(place, address) {
  const wordsOf = (text = "") => text.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? [];
  if (wordsOf(address).every((word) => wordsOf(place.label).includes(word))) return place;
  return { ...place, label: (place.label ? `${place.label} (${address})` : address).slice(0, 200) };
}

/**
 * Create a line comparing the file's address with the matched place, or return null if they match exactly.
 * @param {api.AddressMatch} match
 * @param {api.JobSpec} spec
 */
function matchLine({ field, text = "", found = "", approximate }, spec) {
  if (!approximate && text === found) return null;
  // An approximate place is labelled with the file's address, unless the user chose it.
  const isEstimated = approximate && found !== spec[field].label;
  const parts = [
    field === "pickup" && `${gettext("Pickup")}: ${isEstimated ? text : found}`,
    isEstimated && gettext("On the map: {address}", { address: found }),
    !isEstimated && text !== found && gettext("In the file: {address}", { address: text }),
  ];
  return el(
    "div",
    { class: "quiet" },
    approximate ? badge(gettext("approximate"), "warn") : null,
    ` ${parts.filter(Boolean).join(" · ")}`,
  );
}

/**
 * Return a warning if placing or applying a row may be a mistake.
 * @param {api.ImportedRow} row
 */
function warningOf(row) {
  const { status, wasEdited, isMoved, spec, similarNumber: number } = row;
  if (status === CANCELLED && row.jobState === "JOB_STATE_PICKED_UP")
    return gettext("Job #{number} has already been picked up.", { number: row.number });
  if (status === CANCELLED && isWithdrawn(row))
    return gettext("This order is still booked. If a courier already accepted it, a cancellation fee may apply.");
  if (row.statusText && BEFORE_PICKUP.includes(row.jobState))
    return gettext("This order is still booked, but the file now says “{status}”.", { status: row.statusText });
  if (status === MISSING)
    return gettext(
      "This order is no longer in the file. If a courier already accepted it, a cancellation fee may apply.",
    );
  if (status === DIFFERS && isMoved)
    return gettext("This order is booked for a different day. Tick the row to reschedule it.");
  if (number && spec.reference)
    return gettext(
      "Job #{number} has the same reference, address or recipient. If this row replaces it, cancel that job.",
      { number },
    );
  if (number)
    return gettext("Job #{number} has the same address or recipient. If this row replaces it, cancel that job.", {
      number,
    });
  if (status === DIFFERS && wasEdited)
    return gettext("This job was entered or edited by hand. Tick the row to use the file’s version.");
  return null;
}

/** @param {api.ImportedRow} row */
const wasCalledOff = (row) => ["JOB_STATE_CANCELLED", "JOB_STATE_EXPIRED"].includes(row.jobState);

/** @param {api.ImportedRow} row */
const repeatedLabel = (row) =>
  wasCalledOff(row)
    ? [`#${row.number} ${jobState({ state: row.jobState })[0]}`, "warn"]
    : [gettext("already imported as #{number}", { number: row.number ?? "" })];

/** @param {api.ImportedRow} row */
const priceOf = (row) => (row.fare && !wasCalledOff(row) ? moneyOf(row.fare) : "");

class Import {
  // The base64 file content, the user's chosen places by row, and the rows from the latest response.
  #content = "";
  #choices = new Map();
  /** @type {api.ImportedRow[]} */
  #rows = [];
  #checking = null;
  // The chosen places keyed by questionOf, for reuse when a new version of the file is uploaded.
  #chosen = new Map();
  // Checkbox state by job ID: whether to apply the row's differences or, if the row is gone, cancel the job.
  #ticks = new Map();
  // The IDs of the jobs that this dialog has cancelled.
  #cancelled = new Set();
  constructor(policy, clientId, onImported) {
    this.onImported = onImported;
    this.error = errorLine();
    this.columns = new ColumnChoices(clientId !== viewerId(), () => this.#check());
    this.statuses = new StatusChoices(() => this.#check());
    this.cash = el("div", { hidden: true });
    this.client = new ClientField(clientId, () => {
      this.columns.reset();
      this.statuses.reset();
      this.pickup.set(this.client.profile?.place ?? null);
      this.#check();
    });
    this.pickup = new AddressField(gettext("Default pickup"), () => {
      if (this.pickup.place) this.#check();
    });
    this.pickup.element.append(
      el("small", { class: "quiet" }, gettext("Importing also saves this as the client’s usual pickup.")),
    );
    const kinds = kindChoice(policy);
    this.kind = kinds.select;
    this.kindField = kinds.element;
    this.kind.addEventListener("change", () => this.#check());
    this.repeats = el("input", { type: "checkbox", onchange: () => this.#check() });
    this.repeatsField = el(
      "label",
      { class: "check", hidden: true },
      this.repeats,
      gettext("Treat rows with a different date as new orders"),
    );
    this.approximate = el("input", { type: "checkbox", onchange: () => this.#check() });
    this.approximateField = el(
      "label",
      { class: "check", hidden: true },
      this.approximate,
      gettext("Accept approximate locations for all houses that aren’t on the map"),
    );
    this.fileName = el("strong", {}, gettext("Drop a CSV or XLSX file here, or choose one"));
    this.progress = el("progress", { hidden: true, "aria-label": gettext("Rows") });
    this.summary = el("div", { class: "buttons", role: "status" });
    this.notice = el("p", { class: "notice warn" });
    this.result = el("div", {
      class: "scrolls imported",
      tabindex: "0",
      role: "group",
      "aria-label": gettext("Rows"),
      hidden: true,
    });
    this.submit = button(
      "",
      attempting(this.error, () => this.#place()),
      { class: "primary", hidden: true },
    );
  }

  open() {
    const picker = el("input", {
      type: "file",
      class: "unseen",
      accept: ".csv,.tsv,.txt,.xlsx",
      onchange: async () => {
        await this.#read(picker.files[0]);
        picker.value = "";
      },
    });
    this.target = el(
      "label",
      { class: "drop" },
      icon("upload"),
      this.fileName,
      el(
        "span",
        { class: "quiet" },
        gettext(
          "Use one row per order and include an “Address” column. Orders with the same reference are only placed once.",
        ),
      ),
      picker,
    );
    this.settings = el(
      "fieldset",
      { class: "stack" },
      el("div", { class: "who" }, this.client.element, this.pickup.element, this.kindField),
      this.target,
      this.columns.element,
      this.statuses.element,
      this.cash,
      this.repeatsField,
      this.approximateField,
    );
    const dialog = openDialog(
      gettext("Import orders"),
      [
        this.settings,
        this.progress,
        this.summary,
        this.notice,
        this.result,
        this.error,
        el("div", { class: "title" }, templateLink(), this.submit),
      ],
      "wide import",
    );
    dialog.addEventListener("dragover", (event) => event.preventDefault());
    dialog.addEventListener("drop", (event) => {
      event.preventDefault();
      if (!this.settings.disabled) this.#read(event.dataTransfer.files[0]);
    });
    dialog.addEventListener("close", () => this.#checking?.abort());
  }

  async #read(file) {
    if (!file) return;
    const isUsable = file.size > 0 && file.size <= MAX_FILE_BYTES;
    this.#content = isUsable ? await base64(file) : "";
    this.#rows = [];
    this.#choices.clear();
    this.#ticks.clear();
    this.repeats.checked = false;
    this.columns.nextFile();
    this.fileName.textContent = file.name;
    this.target.classList.add("filled");
    await this.#check();
    await this.#chooseAgain();
    if (!isUsable)
      this.error.textContent = gettext("The file is empty or larger than 512 KiB. Copy the orders into a new file.");
  }

  /** Send the file and show the rows, paging through the results. Rows already received stay visible on failure. */
  async #send(preview, signal) {
    /** @type {api.ImportJobsRequest} */
    const request = {
      requestId: requestId(),
      clientId: this.client.profile.personId,
      content: this.#content,
      preview,
      kind: /** @type {api.JobKind} */ (this.kind.value),
      defaultPickup: this.pickup.place ?? undefined,
      columns: this.columns.chosen,
      statuses: this.statuses.chosen,
      choices: [...this.#choices.values()],
      // Apply changes only for rows whose differences the user has seen and left ticked.
      applyChanges: !preview,
      keptRows: this.#rows.filter((row) => row.row && !this.#isToChange(row)).map(({ row }) => row),
      repeatOrders: this.repeats.checked,
      acceptApproximate: this.approximate.checked,
    };
    const rows = [];
    this.progress.removeAttribute("value");
    this.progress.hidden = false;
    try {
      do {
        const page = await ask("JobService/ImportJobs", request, signal);
        rows.push(...page.rows);
        request.pageToken = page.nextPageToken;
        Object.assign(this.progress, { max: page.totalRows, value: rows.length });
        this.#showQuestions(page);
        this.notice.textContent = page.ignoredColumns
          ? gettext("These columns are hidden or unrecognised and won’t be imported: {names}", {
              names:
                page.ignoredColumns.slice(0, SHOWN_COLUMNS).join(", ") +
                (page.ignoredColumns[SHOWN_COLUMNS] ? ", …" : ""),
            })
          : "";
      } while (request.pageToken);
    } catch (problem) {
      throw new Error(
        violationsOf(problem)
          .map(([path, sentence]) => (path === "content" ? `${this.fileName.textContent}: ${sentence}` : sentence))
          .join(" "),
      );
    } finally {
      if (!signal?.aborted) {
        this.progress.hidden = true;
        this.#show(preview ? rows : [...rows, ...this.#rows.slice(rows.length)]);
      }
    }
  }

  /** @param {api.ImportJobsResponse} page */
  #showQuestions(page) {
    const heading = page.suggestedCashHeading;
    this.columns.show(page);
    this.statuses.show(page);
    this.cash.replaceChildren(heading ? cashSuggestion(heading, () => this.columns.choose(heading, "cash")) : "");
    this.cash.hidden = !heading;
  }

  /** Preview the file. */
  async #check() {
    this.#checking?.abort();
    this.#checking = new AbortController();
    const { signal } = this.#checking;
    const { profile } = this.client;
    this.error.textContent = this.#content && !profile ? gettext("Choose a client from the list.") : "";
    this.submit.disabled = true;
    try {
      if (profile && this.#content) await this.#send(true, signal);
      else {
        this.progress.hidden = true;
        this.notice.textContent = "";
        this.#show([]);
      }
    } catch (problem) {
      if (!signal.aborted) this.error.textContent = problem.message;
    }
    if (!signal.aborted) this.submit.disabled = Boolean(this.error.textContent);
  }

  async #place() {
    this.settings.disabled = this.result.inert = true;
    try {
      const { place } = this.pickup;
      await this.client.save(
        JSON.stringify(place) === JSON.stringify(this.client.profile.place) ? undefined : (place ?? undefined),
      );
      const deleted = this.#rows.filter((row) => this.#isToCancel(row));
      await this.#send(false);
      for (const row of deleted) await this.#cancel(row);
    } finally {
      this.#show(this.#rows);
      this.settings.disabled = this.result.inert = false;
      this.onImported(this.#rows.filter(({ status }) => status === PLACED));
      this.result.focus();
    }
  }

  /**
   * Cancel the job for a row that is cancelled or was deleted. An operator cancels on the client's behalf.
   * @param {api.ImportedRow} row
   */
  async #cancel({ jobId, clientId, status }) {
    const reason =
      status === MISSING
        ? gettext("The order is no longer in the file")
        : gettext("The order is cancelled in the file");
    const request = { reason };
    if (clientId === viewerId()) await write("JobService/CancelJob", { ...request, clientId, jobId });
    else {
      const { results } = await write("OperationsService/Intervene", {
        ...request,
        operatorId: viewerId(),
        kind: "INTERVENTION_KIND_CANCEL_JOB",
        fault: "FAULT_CLIENT",
        jobIds: [jobId],
      });
      if (results[0].error) throw new Error(results[0].error);
    }
    this.#cancelled.add(jobId);
  }

  /** Resolve a row's ambiguous address with the chosen place. */
  #choose(row, place) {
    this.#chosen.set(questionOf(row), withAddress(place, row.spec[endOf(row)].address));
    this.#useChosen(row);
    this.result.focus();
    this.#check();
  }

  #useChosen(row) {
    const place = this.#chosen.get(questionOf(row));
    this.#choices.set(row.row, { ...this.#choices.get(row.row), row: row.row, [endOf(row)]: place });
  }

  /** Reapply the places chosen for an earlier version of the file, except where two rows share the same key. */
  async #chooseAgain() {
    const questions = this.#rows.map(questionOf);
    const isKnown = (question) =>
      this.#chosen.has(question) && questions.indexOf(question) === questions.lastIndexOf(question);
    const rows = this.#rows.filter((row) => isKnown(questionOf(row)) && !this.#choices.get(row.row)?.[endOf(row)]);
    if (!rows.length) return;
    for (const row of rows) this.#useChosen(row);
    await this.#check();
    await this.#chooseAgain(); // a drop-off error is reported only once the pickup is resolved
  }

  /** @param {api.ImportedRow[]} rows */
  #show(rows) {
    this.#rows = rows;
    const having = (status) => rows.filter((row) => row.status === status);
    const fresh = having(NEW);
    const missing = having(MISSING).filter(({ jobId }) => !this.#cancelled.has(jobId));
    this.repeatsField.hidden = !this.repeats.checked && !having(DIFFERS).some(({ isMoved }) => isMoved);
    const failed = rows.filter(({ error }) => error);
    this.approximateField.hidden = !this.approximate.checked && !failed.some(({ error }) => error.hasApproximateMatch);
    const rough = rows.filter(({ matches = [] }) => matches.some(({ approximate }) => approximate));
    const counts = [
      [fresh, "info", ngettext("{count} new", "{count} new", fresh.length)],
      [having(PLACED), "good", ngettext("{count} placed", "{count} placed", having(PLACED).length)],
      [having(ALREADY), "", ngettext("{count} already imported", "{count} already imported", having(ALREADY).length)],
      [having(DIFFERS), "warn", gettext("Rows that differ: {count}", { count: having(DIFFERS).length })],
      [missing, "warn", gettext("No longer in the file: {count}", { count: missing.length })],
      [having(CANCELLED), "warn", gettext("Cancelled in the file: {count}", { count: having(CANCELLED).length })],
      [having(CLOSED), "", gettext("No delivery needed: {count}", { count: having(CLOSED).length })],
      [rough, "warn", ngettext("{count} approximate", "{count} approximate", rough.length)],
      [having(SKIPPED), "warn", gettext("Hidden rows: {count}", { count: having(SKIPPED).length })],
      [failed, "bad", ngettext("{count} with an error", "{count} with errors", failed.length)],
    ];
    this.summary.replaceChildren(...counts.filter(([some]) => some.length).map(([, tone, text]) => badge(text, tone)));
    const heads = [
      gettext("Row"),
      gettext("Reference"),
      gettext("Drop-off"),
      gettext("Read as"),
      [gettext("Price"), "number"],
      gettext("Result"),
    ];
    this.result.replaceChildren(
      table(
        "",
        heads,
        [
          ...new Set([
            ...failed,
            ...rows.filter(isWithdrawn),
            ...rows.filter((row) => row.differences || row.similarNumber),
            ...rows,
          ]),
        ].map((row) => this.#cells(row)),
      ),
    );
    this.result.hidden = !rows.length;
    this.#nameSubmit();
  }

  /** @param {api.ImportedRow} row */
  #isToChange({ status, jobId, wasEdited, isMoved }) {
    return status === DIFFERS && (this.#ticks.get(jobId) ?? !(wasEdited || isMoved));
  }

  /** @param {api.ImportedRow} row */
  #isToCancel(row) {
    return isWithdrawn(row) && this.#ticks.get(row.jobId) && !this.#cancelled.has(row.jobId);
  }

  /** Label the submit button with the orders that it will place, change or cancel, and the cost. */
  #nameSubmit() {
    const fresh = this.#rows.filter(({ status }) => status === NEW);
    const changes = this.#rows.filter((row) => this.#isToChange(row));
    const deleted = this.#rows.filter((row) => this.#isToCancel(row));
    const price = money(sum(fresh.map(({ fare }) => minorUnits(fare.minorUnits))), market.currency);
    const added = sum(changes.map((row) => minorUnits(row.fareDifferenceMinorUnits)));
    const parts = [
      fresh.length &&
        ngettext("Place {count} order for {price}", "Place {count} orders for {price}", fresh.length, { price }),
      changes.length && ngettext("Change {count} order", "Change {count} orders", changes.length),
      added && `${added > 0 ? "+" : ""}${money(added, market.currency)}`,
      deleted.length && ngettext("Cancel {count} order", "Cancel {count} orders", deleted.length),
    ];
    this.submit.textContent = parts.filter(Boolean).join(" · ");
    this.submit.hidden = !this.submit.textContent;
  }

  /**
   * Render the differences between a row and its job, with a checkbox to apply them.
   * @param {api.ImportedRow} row
   */
  #changes(row) {
    const { jobId, status, number, differences = [] } = row;
    const box = el("input", { type: "checkbox" });
    box.checked = this.#isToChange(row) || this.#isToCancel(row);
    box.addEventListener("change", () => {
      this.#ticks.set(jobId, box.checked);
      this.#nameSubmit();
    });
    const canCancel = isWithdrawn(row) && !this.#cancelled.has(jobId);
    const label =
      status === DIFFERS
        ? gettext("Change #{number}", { number })
        : canCancel && gettext("Cancel #{number}", { number });
    return el("div", {}, ...differences.map(differenceLine), label && el("label", { class: "check" }, box, label));
  }

  /** @param {api.ImportedRow} row */
  #cells(row) {
    const { spec, error, number = "" } = row;
    const dropoff = spec?.dropoff ?? {};
    const { contactName, phone } = spec?.content?.dropoff ?? {};
    const isCancelled = this.#cancelled.has(row.jobId);
    const withdrawn = (text) => (isCancelled ? [gettext("#{number} cancelled", { number }), "good"] : [text, "warn"]);
    const results = {
      [SKIPPED]: [gettext("hidden and skipped")],
      [MISSING]: withdrawn(gettext("no longer in the file")),
      [CANCELLED]: withdrawn(gettext("cancelled in the file")),
      [CLOSED]: [gettext("skipped: {status}", { status: row.statusText ?? "" })],
      [DIFFERS]: [gettext("differs from #{number}", { number }), "warn"],
      [CHANGED]: [gettext("#{number} changed", { number }), "good"],
      [ASKED]: [gettext("waiting for courier"), "info"],
      [NEW]: [gettext("new"), "info"],
      [PLACED]: [gettext("placed as #{number}", { number }), "good"],
      [ALREADY]: repeatedLabel(row),
    };
    const where = el(
      "div",
      {},
      dropoff.position ? placeName(dropoff) : (dropoff.address ?? dropoff.label),
      ...[...(row.matches ?? [])]
        .sort((first, other) => first.field.localeCompare(other.field))
        .map((match) => matchLine(match, spec)),
      el("div", { class: "quiet" }, [contactName, phone].filter(Boolean).join(" · ")),
      isCancelled ? null : warningOf(row) && el("p", { class: "notice warn" }, warningOf(row)),
      error && this.#advice(row),
    );
    return [
      [row.row ?? "–", ...(row.furtherRows ?? [])].join(", "),
      spec?.reference ?? "",
      where,
      [NEW, PLACED].includes(row.status) ? understood(row, this.client.profile?.personId) : this.#changes(row),
      [priceOf(row), "number"],
      badge(...(results[row.status] ?? [gettext("error"), "bad"])),
    ];
  }

  /**
   * Render a row's error, with alternative places for the user to choose from.
   * @param {api.ImportedRow} row
   */
  #advice(row) {
    const { reason, message, candidates = [], hasApproximateMatch } = row.error;
    const heading = { STATUS_UNKNOWN: row.statusText, NO_CASH: "" }[reason] ?? row.error.heading;
    const sentence = hasApproximateMatch
      ? gettext(
          "We found the street but not the building. Accept an approximate location, or search for a nearby place.",
        )
      : sentenceOf(reason, message);
    const search =
      endOf(row) &&
      new AddressField(gettext("Find another address for row {row}", { row: row.row }), () => {
        if (search.place) this.#choose(row, search.place);
      });
    if (search) search.input.placeholder = gettext("Nearby place, or latitude and longitude");
    return el(
      "div",
      { class: "stack advice" },
      el("p", { class: "error" }, heading ? `${heading}: ${sentence}` : sentence),
      search &&
        el(
          "div",
          { class: "buttons" },
          ...candidates
            .slice(0, SHOWN_CANDIDATES)
            .map((place) => button(place.label, () => this.#choose(row, place), { class: "small" })),
          button(
            gettext("Search"),
            ({ currentTarget }) => {
              currentTarget.parentElement.after(search.element);
              currentTarget.remove();
              search.input.focus();
            },
            { class: "small plain", icon: "search" },
          ),
        ),
    );
  }
}
