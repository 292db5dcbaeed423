"""SHA-256 Merkle trees (RFC 9162, section 2.1): root hashes, inclusion proofs and consistency proofs.

A subtree is represented as a range of leaf indexes. A path lists, from the bottom up, the subtrees whose hashes make up
a proof.
"""

from collections.abc import Sequence
from functools import reduce
from hashlib import sha256

HASH_BYTES = 32


class ProofError(ValueError):
    """A proof, checkpoint or receipt failed verification. The message gives the reason."""


def leaf_hash(leaf: bytes) -> bytes:
    """Return the hash of a leaf node."""
    return sha256(b"\0" + leaf).digest()


def node_hash(left: bytes, right: bytes) -> bytes:
    """Return the hash of an interior node, given the hashes of its children."""
    return sha256(b"\1" + left + right).digest()


def find_peaks(tree: range) -> list[range]:
    """Return the largest perfect subtrees ("peaks"), from left to right. Appending leaves never changes them."""
    if len(tree).bit_count() <= 1:
        return [tree] if tree else []

    left, right = _split(tree)
    return [left, *find_peaks(right)]


def compute_root(peaks: Sequence[bytes]) -> bytes:
    """Compute a tree's root hash from the hashes of its peaks."""
    if not peaks:
        return sha256().digest()
    return reduce(lambda right, left: node_hash(left, right), reversed(peaks))


def append(peaks: list[bytes], index: int, leaf: bytes) -> list[bytes]:
    """Add a leaf to a tree's peaks, and return the hashes of the subtrees of 1, 2, 4, ... leaves that it completes."""
    completed = [leaf_hash(leaf)]
    while index & 1:
        completed.append(node_hash(peaks.pop(), completed[-1]))
        index >>= 1
    peaks.append(completed[-1])
    return completed


def _split(tree: range) -> tuple[range, range]:
    split = 1 << ((len(tree) - 1).bit_length() - 1)  # the largest power of two below the size
    return tree[:split], tree[split:]


def _find_siblings(subtree: range, tree: range) -> list[range]:
    if subtree == tree:
        return []

    left, right = _split(tree)
    if subtree.start in left:
        return [*_find_siblings(subtree, left), right]
    return [*_find_siblings(subtree, right), left]


def inclusion_path(index: int, size: int) -> list[range]:
    """Return the path for a leaf's inclusion proof. Requires 0 <= ``index`` < ``size``."""
    return _find_siblings(range(index, index + 1), range(size))


def consistency_path(old_size: int, size: int) -> list[range]:
    """Return the path proving that a tree extends an older one. The path is empty unless 0 < old_size < size."""
    if not 0 < old_size < size:
        return []

    last_peak = find_peaks(range(old_size))[-1]
    siblings = _find_siblings(last_peak, range(size))
    # If the old tree is a single peak, the verifier already has its hash.
    return [last_peak, *siblings] if last_peak.start else siblings


def _climb(start: bytes, index: int, path: Sequence[range], proof: Sequence[bytes]) -> bytes:
    """Compute the root from the hash of a subtree containing leaf ``index``. Return b"" for a malformed proof."""
    if [len(digest) for digest in proof] != [HASH_BYTES] * len(path):
        return b""

    node = start
    for sibling, digest in zip(path, proof, strict=True):
        node = node_hash(node, digest) if sibling.start > index else node_hash(digest, node)
    return node


def check_inclusion(leaf: bytes, index: int, size: int, root: bytes, proof: Sequence[bytes]) -> None:
    """Raise ProofError unless the proof shows that the tree contains this leaf at this index."""
    if not 0 <= index < size or _climb(leaf_hash(leaf), index, inclusion_path(index, size), proof) != root:
        raise ProofError(f"the checkpoint does not include this version of event {index + 1}")


def check_consistency(old_size: int, old_root: bytes, size: int, root: bytes, proof: Sequence[bytes]) -> None:
    """Raise ProofError unless the proof shows that the old tree, which must not be empty, is a prefix of this one."""
    if size < old_size:
        raise ProofError(f"the log had {old_size} events, and now has only {size}")

    path = consistency_path(old_size, size)
    if not path or path[0].start == old_size:
        path = [range(old_size), *path]
        proof = [old_root, *proof]

    old_peaks = [digest for subtree, digest in zip(path, proof, strict=False) if subtree.start < old_size]
    gives_old_root = bool(proof) and compute_root(old_peaks[::-1]) == old_root
    if not gives_old_root or _climb(proof[0], old_size - 1, path[1:], proof[1:]) != root:
        raise ProofError(f"the first {old_size} events do not match the earlier checkpoint")
