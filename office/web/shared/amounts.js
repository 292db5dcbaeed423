// The quantities that make up a load, shared by every page that asks for a load or displays one.
import { number } from "/assets/shared/formats.js";
import { gettext, ngettext } from "/assets/shared/language.js";

/**
 * @typedef {object} Amount
 * @property {keyof api.Load} name The field name in a load.
 * @property {string} label
 * @property {number} unit The number of field units per displayed unit, such as 1000 grams per kg.
 * @property {number} max The maximum, in displayed units.
 * @property {api.JobKind} kind The job kind whose order form asks for this amount.
 * @property {(count: number) => string} describe Formats a count given in displayed units.
 */

/** @type {Amount[]} */
export const AMOUNTS = [
  {
    name: "persons",
    label: gettext("People"),
    unit: 1,
    max: 100,
    kind: "JOB_KIND_RIDE",
    describe: (count) => ngettext("{count} person", "{count} people", count),
  },
  {
    name: "wheelchairs",
    label: gettext("Wheelchairs"),
    unit: 1,
    max: 100,
    kind: "JOB_KIND_RIDE",
    describe: (count) => ngettext("{count} wheelchair", "{count} wheelchairs", count),
  },
  {
    name: "parcels",
    label: gettext("Parcels"),
    unit: 1,
    max: 10_000,
    kind: "JOB_KIND_DELIVERY",
    describe: (count) => ngettext("{count} parcel", "{count} parcels", count),
  },
  {
    name: "weightGrams",
    label: gettext("Weight in kg"),
    unit: 1000,
    max: 50_000,
    kind: "JOB_KIND_DELIVERY",
    describe: (count) => `${number(count)} kg`,
  },
];

/**
 * Return the amounts that the order form asks for, given the job kind.
 * @param {api.JobKind} kind
 */
export const amountsOf = (kind) => AMOUNTS.filter((amount) => amount.kind === kind);

/**
 * Format a load, such as "3 people, 1 wheelchair". Returns "" for an empty load.
 * @param {api.Load} [load]
 */
export const describeLoad = (load = {}) =>
  AMOUNTS.filter(({ name }) => load[name])
    .map(({ name, unit, describe }) => describe(load[name] / unit))
    .join(", ");
