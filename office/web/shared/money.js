// Money handling. Amounts are BigInt minor units, and the server supplies each currency's number of decimal places.
import { gettext, language } from "/assets/shared/language.js";

/**
 * Return a Money message's currency: the ISO 4217 code and the number of decimal places.
 * @param {api.Money} amount
 */
export const currencyOf = (amount) => ({ code: amount?.currencyCode ?? "", digits: amount?.digits ?? 0 });

/** Convert an amount to a BigInt. Protobuf JSON sends an int64 as a string and omits 0; averages arrive as numbers. */
export const minorUnits = (sent) => (typeof sent === "number" ? BigInt(Math.round(sent)) : BigInt(sent ?? 0));

export const sum = (amounts) => amounts.reduce((total, amount) => total + amount, 0n);

/** The current market's currency, whether it offers rides, and its time in seconds since the Unix epoch. */
export const market = {
  currency: { code: "", digits: 0 },
  hasRides: false,
  /** @type {api.VehicleType[]} */
  vehicleTypes: [],
  // The skills that select a tariff, which operators grant.
  /** @type {string[]} */
  pricedSkills: [],
  ahead: 0,
  get time() {
    return Date.now() / 1000 + this.ahead;
  },
  set time(seconds) {
    this.ahead = seconds - Date.now() / 1000;
  },
};

/**
 * Return the attributes for a money input. "1,200" is accepted only if the currency decides what it means: as decimals
 * if it has three, and as thousands if it has none.
 */
export const amountAttributes = ({ digits } = market.currency) => ({
  inputmode: "decimal",
  pattern: ` *(${digits ? `(?=.?\\d)\\d{0,9}([.,]\\d{0,${digits}})?` : "\\d{1,9}|[1-9]\\d{0,2}([.,]\\d{3}){1,2}"}) *`,
  title: gettext("Enter an amount such as {example}, with no more decimals and no thousands separator.", {
    example: (1200).toFixed(digits),
  }),
});

/** Parse an amount such as 12.40 or 12,40 into a string of minor units. Blank is "0". Throws if it is unclear. */
export function minorUnitsOf(text, currency = market.currency) {
  const { pattern, title } = amountAttributes(currency);
  if (text && !new RegExp(`^${pattern}$`).test(text)) throw new Error(title);
  const [whole, ...rest] = text.trim().split(/[.,]/);
  return String(BigInt((whole || "0") + rest.join("").padEnd(currency.digits, "0")));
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
    // Omit the browser's region, so that amounts are formatted the same way as in server messages.
    formats.set(
      key,
      new Intl.NumberFormat(language, code ? { style: "currency", currency: code, ...options } : options),
    );
  }
  return formats.get(key);
}

/** Format an amount in minor units: 1240 in USD is $12.40. ``short`` drops the decimals if they are all zero. */
export function money(amount, currency, short = false) {
  const minor = minorUnits(amount);
  const { digits } = currency;
  const text = String(minor < 0n ? -minor : minor).padStart(digits + 1, "0");
  const point = text.length - digits;
  // Intl formats a decimal string exactly, whereas a Number would lose precision for large amounts.
  return format(currency, short).format(
    `${minor < 0n ? "-" : ""}${text.slice(0, point)}${digits ? `.${text.slice(point)}` : ""}`,
  );
}

/**
 * Format a Money message.
 * @param {api.Money} amount
 */
export const moneyOf = (amount) => money(amount?.minorUnits, currencyOf(amount));
