// The section where a courier sets up a tracking app that sends positions in the background.
import { copyField } from "/assets/shared/elements.js";
import { keySection } from "/assets/shared/keys.js";
import { gettext } from "/assets/shared/language.js";

export const trackerSection = (courierId) =>
  keySection({
    personId: courierId,
    role: "courier",
    title: gettext("Background location"),
    text: gettext(
      "The free apps Traccar Client and OsmAnd can share your location in the background. It’s only accepted while you’re online. Creating a new URL replaces the old one.",
    ),
    action: gettext("Create a URL"),
    explain: (key) => [
      copyField(
        "Traccar Client",
        `${location.origin}/osmand/${key}`,
        gettext(
          "Enter this as the server URL. Set accuracy to highest, distance to 0 and interval to 15 seconds, then turn off stop detection.",
        ),
      ),
      copyField(
        "OsmAnd",
        `${location.origin}/osmand/${key}?lat={0}&lon={1}&timestamp={2}&accuracy={3}`,
        gettext(
          "Enter this under Trip recording > Online tracking. Set the interval to 15 seconds, then start recording.",
        ),
      ),
    ],
  });
