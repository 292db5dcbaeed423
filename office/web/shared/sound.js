// The alert sound that a page plays to get the viewer's attention.

const NOTES_HZ = [880, 1175, 1568];
const NOTE_S = 0.16;
let audio = null;

// Browsers only allow audio after a tap or a key press.
for (const name of ["click", "keydown"])
  addEventListener(
    name,
    () => {
      audio ??= new AudioContext();
      audio.resume();
    },
    { capture: true },
  );
export const isSilent = () => !audio;

/** Play a three-note chime and vibrate the device. */
export function ring() {
  if (!audio) return;
  navigator.vibrate?.([250, 100, 250]);
  if (audio.state !== "running") return;
  for (const [index, frequency] of NOTES_HZ.entries()) {
    const start = audio.currentTime + index * NOTE_S;
    const note = new OscillatorNode(audio, { frequency, type: "triangle" });
    const volume = new GainNode(audio);
    volume.gain.setValueAtTime(0.7, start).exponentialRampToValueAtTime(0.01, start + 2 * NOTE_S);
    note.connect(volume).connect(audio.destination);
    note.start(start);
    note.stop(start + 2 * NOTE_S);
  }
}
