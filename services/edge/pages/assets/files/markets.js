// The market that a page shows. The address of the page names it, for example /?market=paris.
import { gettext } from "/assets/language.js";
import { $, MARKET, RETRY_MS, el, marketInAddress, readResponse, showNoAccess } from "/assets/page.js";

/** Return the JSON at a path, or null if the viewer may not see it. Tries again while the server is busy. */
export async function readIfAllowed(path) {
  for (;;) {
    try { return await readResponse(await fetch(path)); }
    catch (problem) { if ([401, 403].includes(problem.status)) return null; }
    await new Promise((resolve) => { setTimeout(resolve, RETRY_MS); });
  }
}

/** Write the market into the address of this page, and into the links to the other pages. */
function choose(market) {
  const address = new URL(location.href);
  if (market) address.searchParams.set(MARKET, market);
  else address.searchParams.delete(MARKET);
  history.replaceState(null, "", address);
  for (const link of document.querySelectorAll("header nav a")) link.search = address.search;
}

/** Offer the markets if there are several. Return false if the viewer has none, or must choose one because the address names another. */
export async function offerMarkets(viewer) {
  const ids = await readIfAllowed("/live/markets"), select = $("market"), named = marketInAddress();
  if (!ids && viewer.role) {
    showNoAccess(gettext("You are signed in, but your account is valid in no market of this server. Ask an operator to add your market to it."));
    return false;
  }
  if (!ids?.length) return true;
  const exists = !named || ids.includes(named);
  select.replaceChildren(...ids.map((id) => el("option", { value: id }, id)));
  if (exists) {
    choose(named || (ids.length > 1 ? ids[0] : ""));
    select.value = marketInAddress() || ids[0];
  } else {
    select.prepend(el("option", { value: "", disabled: true }, gettext("choose one")));
    select.value = "";
    $("connection").className = "away";
    $("connection").textContent = gettext("there is no market '{name}'", { name: named });
  }
  $("markets").hidden = exists && ids.length < 2;
  return exists;
}

/** Run ``changed()`` when the viewer chooses another market. */
export function onMarketChange(changed) {
  $("market").addEventListener("change", (event) => { choose(event.target.value); changed(); });
}
