// The section where a courier sets up a tracking app that sends positions in the background.
import { copyField } from "/assets/shared/elements.js";
import { keySection } from "/assets/shared/keys.js";
import { gettext } from "/assets/shared/language.js";

export const trackerSection = (courierId) =>
  keySection({
    personId: courierId,
    role: "courier",
    title: gettext("Positions with a locked phone"),
    text: gettext(
      "The free apps Traccar Client and OsmAnd can send your position in the background. The server accepts it only while you are online. A new address replaces the old one.",
    ),
    action: gettext("Create an address"),
    explain: (key) => [
      copyField(
        "Traccar Client",
        `${location.origin}/osmand/${key}`,
        gettext(
          "Enter it as the server URL. Choose the highest accuracy, a distance of 0 and an interval of 15 seconds, and turn stop detection off.",
        ),
      ),
      copyField(
        "OsmAnd",
        `${location.origin}/osmand/${key}?lat={0}&lon={1}&timestamp={2}&accuracy={3}`,
        gettext(
          "Enter it under Trip recording, Online tracking. Choose an interval of 15 seconds, and start a recording.",
        ),
      ),
    ],
  });
