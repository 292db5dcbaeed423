// The libraries that the pages load on demand. Their Python packages contain no types.
// biome-ignore-start lint/suspicious/noExplicitAny: see above
declare var Plotly: any;
// biome-ignore-end lint/suspicious/noExplicitAny: see above

// All selectors of the pages match HTML elements.
interface ParentNode {
  querySelector<Tag extends keyof HTMLElementTagNameMap>(tag: Tag): HTMLElementTagNameMap[Tag];
  querySelector(selectors: string): HTMLElement;
  querySelectorAll<Tag extends keyof HTMLElementTagNameMap>(tag: Tag): NodeListOf<HTMLElementTagNameMap[Tag]>;
  querySelectorAll(selectors: string): NodeListOf<HTMLElement>;
}

/** What `$()` returns. List an element here to use more of it than HTMLElement has. */
interface ElementsById
  extends Record<"past-now" | "past-play" | "zones-previous" | "zones-publish", HTMLButtonElement>,
    Record<"find" | "past" | "past-date" | "search", HTMLInputElement>,
    Record<"zone-class" | "zone-multiplier" | "zone-name" | "zone-vehicles", HTMLInputElement>,
    Record<"decision-kind" | "heat" | "policy-base" | "timesheet-month" | "zone" | "zone-rule", HTMLSelectElement>,
    Record<"policy-changes" | "zone-corners", HTMLTextAreaElement> {
  period: HTMLSelectElement & { value: api.PeriodLength };
  "sign-in": HTMLDialogElement;
  [id: string]: HTMLElement;
}
