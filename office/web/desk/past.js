// History: shows the market as it was at an earlier moment, either as a still or as playback.
import { stream } from "/assets/shared/calls.js";
import { $ } from "/assets/shared/elements.js";
import { exactTime, localTime, share, timestamp, typedTime } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";

// During playback, each frame advances the market time by one step.
const STEP_S = 60;
const FRAME_MS = 500;
const HOUR_S = 3600;
/** @type {(overview: object, outlines: object) => void} */
let show = () => {};
let now = 0;
let playing = false;
let asked = 0;
let run = 0;

/** Return whether the page is showing a past moment, in which case live updates must not be drawn. */
export const inPast = () => "past" in document.body.dataset;

/** Set the slider, date input and buttons to a moment. Null means the present. */
function showControls(seconds) {
  $("past").value = seconds ?? now;
  $("past").setAttribute("aria-valuetext", seconds ? exactTime(seconds) : gettext("now"));
  if (document.activeElement !== $("past-date")) $("past-date").value = seconds ? localTime(seconds).slice(0, 16) : "";
  $("past-play").disabled = $("past-now").disabled = !seconds;
}

function setPlaying(value) {
  playing = value;
  $("past-play").textContent = playing ? gettext("Pause") : gettext("Play");
}

async function travel(seconds) {
  const number = ++asked;
  if (!playing) $("past-time").textContent = `${exactTime(seconds)} …`;
  $("past-error").textContent = "";
  document.body.dataset.past = seconds;
  $("past").min = String(Math.min(Number($("past").min), seconds));
  showControls(seconds);
  for await (const { progress, overview } of stream("PageService/ReplayOverview", { time: timestamp(seconds) })) {
    if (number !== asked || !inPast()) return; // the user has selected another moment
    if (overview) {
      showMoment(overview, seconds);
      return;
    }
    if (!progress) continue;
    $("past-time").textContent = gettext("{time}: loading history, {share}", {
      time: exactTime(seconds),
      share: share(progress),
    });
  }
}

/** @param {api.ReplayOverviewResponse["overview"]} overview */
function showMoment({ json, outlinesJson }, seconds) {
  const overview = JSON.parse(json);
  $("past").min = String(Math.floor(overview.began));
  show({ ...overview, geojson: JSON.parse(overview.geojson || "{}") }, JSON.parse(outlinesJson));
  $("past-time").textContent = exactTime(seconds);
}

/** Show a moment. On error, return to the present, so that an overview is never labelled with the wrong time. */
async function attempt(seconds) {
  if (seconds >= now) {
    leavePast();
    return;
  }
  const number = asked + 1;
  try {
    await travel(seconds);
  } catch (problem) {
    if (number !== asked) return;
    leavePast();
    $("past-error").textContent = problem.message;
  }
}

async function play() {
  const mine = ++run; // another click stops the previous loop
  setPlaying(!playing);
  while (playing && mine === run) {
    await Promise.all([
      attempt(Number($("past").value) + STEP_S),
      new Promise((resolve) => {
        setTimeout(resolve, FRAME_MS);
      }),
    ]);
  }
}

/** Return to the present. */
export function leavePast() {
  setPlaying(false);
  asked += 1;
  delete document.body.dataset.past;
  $("past-time").textContent = gettext("now");
  $("past-error").textContent = "";
  showControls(null);
}

/** Record the current market time, in seconds since the Unix epoch. */
export function notePresent(seconds) {
  now = Math.floor(seconds);
  const slider = $("past");
  if (slider.max === "0") slider.min = String(now - HOUR_S); // until the server reports the market's start time
  slider.max = String(now);
  if (!inPast() && !slider.matches(":active")) slider.value = String(now); // not while it is being dragged
}

/** Enable time travel. `onShow(overview, outlines)` is called to draw each moment. */
export function startTimeTravel(onShow) {
  show = onShow;
  $("time-travel").hidden = false;
}

function jump(seconds) {
  setPlaying(false);
  attempt(seconds);
}

$("past").addEventListener("input", () => {
  $("past-time").textContent = exactTime(Number($("past").value));
});
$("past").addEventListener("change", () => jump(Number($("past").value)));
$("past").addEventListener("keydown", (event) => {
  const steps = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 }[event.key];
  if (!steps) return;
  event.preventDefault(); // the browser's default step is only one second
  jump(Number($("past").value) + steps * STEP_S);
});
$("past-date").addEventListener("change", () => {
  const seconds = typedTime($("past-date").value);
  if (seconds > 0) jump(seconds);
});
$("past-play").addEventListener("click", play);
$("past-now").addEventListener("click", leavePast);
