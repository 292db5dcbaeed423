// Verification of the log's checkpoints and receipts, mirroring dispatcher/log/tree. Hashes are base64-encoded.

const utf8 = (text) => new TextEncoder().encode(text);
const decoded = (text) => Uint8Array.from(atob(text), (byte) => byte.charCodeAt(0));
const encoded = (bytes) => btoa(String.fromCharCode(...bytes));
const hash = async (...parts) =>
  encoded(new Uint8Array(await crypto.subtle.digest("SHA-256", Uint8Array.from(parts.flatMap((part) => [...part])))));
const parent = (left, right) => hash([1], decoded(left), decoded(right));

const KEY_ID_BYTES = 4;
const HASH_BYTES = 32;
// A leaf consists of a version, the event's sequence number and a digest, followed by one commitment per person.
const LEAF_HEAD_BYTES = 41;

/** Verify a signed note and return its text. Throws if it was not signed with this key. */
async function openNote(note, verifierKey) {
  const [, name, keyId, key] = /^([^+]+)\+([\da-f]{8})\+(.+)$/.exec(verifierKey);
  const [, text, signer, signed] = /^(.+\n)\n— (\S+) (\S+)\n$/s.exec(note);
  const ids = [await hash(utf8(`${name}\n`), decoded(key)), signed].map(
    (encoded) => new DataView(decoded(encoded).buffer),
  );
  const isValid = await crypto.subtle.importKey("raw", decoded(key).slice(1), "Ed25519", false, ["verify"]).then(
    (imported) => crypto.subtle.verify("Ed25519", imported, decoded(signed).slice(KEY_ID_BYTES), utf8(text)),
    (problem) => problem.name === "NotSupportedError", // browsers without Ed25519 verify only the hashes
  );
  if (!isValid || signer !== name || ids.some((id) => id.getUint32(0) !== Number.parseInt(keyId, 16)))
    throw new Error("the signature does not match the log's key");
  return text;
}

/** Verify a signed checkpoint and return its `size` and `root`. Throws if it is invalid. */
export async function openCheckpoint({ checkpoint, verifierKey }) {
  const [, origin, size, root] = /^(.+)\n([1-9]\d{0,14})\n(.{44})\n/.exec(await openNote(checkpoint, verifierKey));
  if (!verifierKey.startsWith(`${origin}+`)) throw new Error("the checkpoint is for another log");
  return { size: Number(size), root };
}

/** Return the number of leaves in the left subtree. */
const leftSize = (size) => 2 ** ((size - 1).toString(2).length - 1);

/** Compute the old and new roots from an RFC 9162 consistency proof. The result is falsy if the proof is malformed. */
async function rootsOf(oldSize, size, proof, knownRoot) {
  if (oldSize === size) {
    const hashes = knownRoot ? [knownRoot, ...proof] : proof;
    return hashes.length === 1 && [hashes[0], hashes[0]];
  }
  if (!proof.length) return null;
  const [left, sibling, rest] = [leftSize(size), proof.at(-1), proof.slice(0, -1)];
  if (oldSize <= left) {
    const roots = await rootsOf(oldSize, left, rest, knownRoot);
    return roots && [roots[0], await parent(roots[1], sibling)];
  }
  const roots = await rootsOf(oldSize - left, size - left, rest, null);
  return roots && Promise.all(roots.map((root) => parent(sibling, root)));
}

/** Resolve to whether the consistency proof shows that ``tree`` is an append-only extension of ``old``. */
export async function extendsTree(old, tree, proof = []) {
  const roots = old.size <= tree.size && (await rootsOf(old.size, tree.size, proof, old.root).catch(() => null));
  return Boolean(roots) && roots[0] === old.root && roots[1] === tree.root;
}

/** Compute the root from a leaf and its RFC 9162 inclusion proof. Throws if the proof has the wrong length. */
export async function rootWith(leaf, index, size, proof = []) {
  if (index < 0 || index >= size || size > 1 !== proof.length > 0) throw new Error("the proof is for another leaf");
  if (size === 1) return hash([0], leaf);
  const [left, sibling, rest] = [leftSize(size), proof.at(-1), proof.slice(0, -1)];
  return index < left
    ? parent(await rootWith(leaf, index, left, rest), sibling)
    : parent(sibling, await rootWith(leaf, index - left, size - left, rest));
}

/** Verify a receipt and return its pay lines, each merged with its entry's `pay` fields. Throws if it is invalid. */
export async function provedLines(receipt) {
  const { size, root } = await openCheckpoint(receipt);
  const [proved, commitments] = [[], []];
  for (const entry of receipt.entries ?? []) {
    const leaf = decoded(entry.leaf);
    const sequence = Number(new DataView(leaf.buffer).getBigUint64(1));
    const commitment = await hash(decoded(entry.salt), utf8(entry.pay));
    const inLeaf = [];
    for (let at = LEAF_HEAD_BYTES; at < leaf.length; at += HASH_BYTES)
      inLeaf.push(encoded(leaf.slice(at, at + HASH_BYTES)));
    if (!inLeaf.includes(commitment) || (await rootWith(leaf, sequence - 1, size, entry.inclusion)) !== root)
      throw new Error("the checkpoint does not include these lines");
    const { lines, ...about } = JSON.parse(entry.pay);
    proved.push(...lines.map((line) => ({ ...about, ...line, sequence })));
    commitments.push(decoded(commitment));
  }
  const attribution = `gig-dispatch receipt v1\n${receipt.workerId}\n${await hash(...commitments)}\n`;
  if ((await openNote(receipt.attribution, receipt.verifierKey)) !== attribution)
    throw new Error("the receipt is signed for another person");
  return proved;
}
