// Replaces IDs with names and job numbers. Every response and error passes through here, so pages need not do it.
// Only names that the server has already sent to this viewer are available.

// Match the fields that contain server-generated sentences, and the fields that contain a person's ID.
const SENTENCE = /^(sentence|reviewSentence|headline|explanation|statement|message|error|effects|obstacles|delays)$/;
const PERSON = /^((person|client|courier|subject|rater|operator|reviewer)(Ids?|_id)|claimedBy|decidedByIds)$/;
// Matches a word that could be an ID, with its leading space and any quotes that an error message puts around it.
const WORD = /( ?)('?)(\w(?:[\w.:@-]*\w)?)\2/g;
// Job, offer and review IDs are prefixed with the market ID. The desk derives a person's ID from their name.
const RECORD_ID = /^(.+)-[a-z2-7]{16}$/;
const MADE_FROM_NAME = /^([a-z\d-]+)-[\da-f]{6}$/;
export const PERSON_ID = /^[\w.:@-]+$/;
const LOOKED_UP_AT_ONCE = 500;

export const markets = new Set();
/** Display names by person ID, for the profiles that the page has received. */
export const names = new Map();
const people = new Set();
// Job numbers by record ID. The number is 0 if the record is not a job.
const numbers = new Map();

/** Return the name under which a person was invited. Unlike their display name, they cannot change it. */
export const nameInId = (id) =>
  MADE_FROM_NAME.exec(id)?.[1]
    .replaceAll("-", " ")
    .replace(/\b\w/g, (letter) => letter.toUpperCase()) ?? id;

export const nameOf = (personId) => names.get(personId) || nameInId(personId);
/** Return a job's number, such as "#42", or "" if it is unknown. */
export const jobNumber = (jobId) => (numbers.get(jobId) ? `#${numbers.get(jobId)}` : "");

const isRecordId = (word) => markets.has(RECORD_ID.exec(word)?.[1]);

function inWords(whole, space, quote, word) {
  if (isRecordId(word)) return jobNumber(word) && space + jobNumber(word);
  // An ID such as "shop" or "12" could also be an ordinary word in the sentence.
  const isPerson = people.has(word) && (quote || (word.length > 7 && /[\d@-]/.test(word)));
  return isPerson ? space + nameOf(word) : whole;
}

function remember(message) {
  const number = message.number ?? message.jobNumber;
  if (message.jobId && number) numbers.set(message.jobId, Number(number));
  if (message.personId && message.displayName) names.set(message.personId, message.displayName);
}

/** Record a message's people and job numbers. Return ``sentences`` plus an [object, key] pair for each sentence. */
export function learn(message, sentences = [], listName = "") {
  remember(message);
  if (message.notice?.text) sentences.push([message.notice, "text"]); // other `text` fields are spreadsheet cells
  for (const [key, value] of Object.entries(message)) {
    const name = listName || key;
    if (value instanceof Object) learn(value, sentences, Array.isArray(value) ? key : "");
    else if (PERSON.test(name)) people.add(value);
    else if (value && SENTENCE.test(name)) sentences.push([message, key]);
  }
  return sentences;
}

/** Return the record IDs in ``words`` whose job numbers are still unknown, up to the limit for one request. */
export const idsWithoutNumber = (words) =>
  [...new Set(words)].filter((id) => isRecordId(id) && !numbers.has(id)).slice(0, LOOKED_UP_AT_ONCE);

/**
 * Cache the job numbers that the server returned for ``ids``.
 * @param {string[]} ids
 * @param {api.GetJobNumbersResponse} response
 */
export function learnNumbers(ids, response) {
  for (const [place, number] of (response.numbers ?? []).entries()) numbers.set(ids[place], Number(number));
}

/** Replace the IDs in a sentence with names and job numbers. Offer and review IDs are removed. */
export const replaceIds = (sentence) => sentence.replace(WORD, inWords);
