// Keeps views current. A view names the topics that it shows, and whoever hears of a change announces its topic.

/**
 * `connection` is announced whenever the server can be reached again, and concerns every view.
 * @typedef {"connection" | "policy" | "ledger" | "reviews" | "work"} Topic
 */

// A view rests for this many times as long as its refresh took, so that a busy market cannot keep it loading.
const REST = 5;
const RETRY_MS = 2000;

/** @type {Map<Topic, string>} */
const versions = new Map();
const views = [];

/**
 * Refresh the views of a topic. With a `version`, do so only if it differs from the last one.
 * @param {Topic} topic
 */
export function announce(topic, version = undefined) {
  if (version !== undefined) {
    if (versions.get(topic) === String(version)) return;
    versions.set(topic, String(version));
  }
  for (const view of views) if (topic === "connection" || view.topics.includes(topic)) view.markStale();
}

/**
 * Call `refresh()` after any of the topics has changed, one call at a time, and retry until it succeeds.
 * @param {Topic[]} topics
 * @param {() => unknown} refresh
 * @param {{ isReady?: () => boolean, restMs?: number }} options A refresh waits until `isReady()`, which lets a view
 *   protect an open form. `restMs` is the shortest pause between two refreshes.
 */
export function keepCurrent(topics, refresh, { isReady = () => true, restMs = 0 } = {}) {
  let isStale = false;
  let isRunning = false;
  const run = async () => {
    isRunning = true;
    while (isStale) {
      const startMs = performance.now();
      let pauseMs = RETRY_MS;
      if (isReady())
        try {
          isStale = false;
          await refresh();
          pauseMs = restMs && Math.max(restMs, REST * (performance.now() - startMs));
        } catch {
          isStale = true;
        }
      await new Promise((resolve) => {
        setTimeout(resolve, pauseMs);
      });
    }
    isRunning = false;
  };
  const markStale = () => {
    isStale = true;
    if (!isRunning) run();
  };
  views.push({ topics, markStale });
}
