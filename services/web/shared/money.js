// Amounts of money: minor units as BigInt, with the decimal places of the currency, which the server sends.
import { gettext, language } from "/assets/shared/language.js";

/**
 * The currency of a Money message: its ISO 4217 code and its number of decimal places.
 * @param {api.Money} amount
 */
export const currencyOf = (amount) => ({ code: amount?.currencyCode ?? "", digits: amount?.digits ?? 0 });

/** Whole minor units. protobuf's JSON writes an int64 as text and omits 0; a Number is an average. */
export const minorUnits = (sent) => (typeof sent === "number" ? BigInt(Math.round(sent)) : BigInt(sent ?? 0));

export const sum = (amounts) => amounts.reduce((total, amount) => total + amount, 0n);

/** The currency of the market that the page shows, whether it has rides, and its time in seconds since the Unix epoch. */
export const market = {
  currency: { code: "", digits: 0 },
  hasRides: false,
  ahead: 0,
  get time() {
    return Date.now() / 1000 + this.ahead;
  },
  set time(seconds) {
    this.ahead = seconds - Date.now() / 1000;
  },
};

/** Attributes of an input for an amount of money. */
export const AMOUNT = {
  inputmode: "decimal",
  pattern: "\\d{0,9}([.,]\\d*)?",
  title: gettext("an amount such as 12.40"),
};

/** The market's minor units of an amount such as 12.40 or 12,40, as text. An empty text is 0. */
export function minorUnitsOf(text, { digits } = market.currency) {
  const [whole, part = ""] = text.trim().split(/[.,]/);
  return String(BigInt((whole || "0") + part.padEnd(digits, "0").slice(0, digits)));
}

const formats = new Map();

function format({ code, digits }, short) {
  const key = `${code} ${digits} ${short}`;
  if (!formats.has(key)) {
    /** @type {Intl.NumberFormatOptions} */
    const options = {
      minimumFractionDigits: digits,
      maximumFractionDigits: digits,
      trailingZeroDisplay: short ? "stripIfInteger" : "auto",
    };
    // Without the browser's region, so that an amount looks the same as in the sentences of the server.
    formats.set(
      key,
      new Intl.NumberFormat(language, code ? { style: "currency", currency: code, ...options } : options),
    );
  }
  return formats.get(key);
}

/** An amount as text: 1240 in USD is $12.40. ``short``: without decimal places that are all zero. */
export function money(amount, currency, short = false) {
  const minor = minorUnits(amount);
  const { digits } = currency;
  const text = String(minor < 0n ? -minor : minor).padStart(digits + 1, "0");
  const point = text.length - digits;
  // Intl reads decimal text exactly, where a Number would lose the last digits of a large amount.
  return format(currency, short).format(
    `${minor < 0n ? "-" : ""}${text.slice(0, point)}${digits ? `.${text.slice(point)}` : ""}`,
  );
}

/**
 * A Money message as text.
 * @param {api.Money} amount
 */
export const moneyOf = (amount) => money(amount?.minorUnits, currencyOf(amount));
