// Refreshes the desk after an action. The panel and the search subscribe here, so that actions need not import them.
import { refreshBoard } from "/assets/desk/board.js";

const listeners = [];

/** Call `reload()` after every action. It may return a promise. */
export function afterAction(reload) {
  listeners.push(reload);
}

/** Refresh the desk after an action. Resolves when all subscribers have reloaded. */
export async function showChanges() {
  refreshBoard();
  await Promise.all(listeners.map((reload) => reload()));
}
