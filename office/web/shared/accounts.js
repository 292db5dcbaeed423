// The ledger accounts that a person can have.
import { gettext } from "/assets/shared/language.js";
import { minorUnits } from "/assets/shared/money.js";

export const COURIER_CASH = "ACCOUNT_COURIER_CASH";
export const ACCOUNTS = {
  ACCOUNT_CLIENT: gettext("Fares"),
  ACCOUNT_COURIER: gettext("Pay"),
  ACCOUNT_REVIEWER: gettext("Pay for reviews"),
  ACCOUNT_COURIER_CASH: gettext("Cash collected"),
  ACCOUNT_CLIENT_CASH: gettext("Cash on delivery"),
};

/**
 * Return the cash that a courier is holding according to their PersonBalance, in minor units.
 * @param {api.PersonBalance} balance
 */
export const cashHeld = ({ accounts = [] }) =>
  -minorUnits(accounts.find(({ account }) => account === COURIER_CASH)?.balance.minorUnits);
