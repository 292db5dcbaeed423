"""Trees, proofs and signed notes agree with published test vectors, and no damaged one passes."""

from base64 import b64decode

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.log.tree import merkle
from dispatcher.log.tree.checkpoints import Checkpoint, Signer, open_checkpoint, open_note
from dispatcher.log.tree.merkle import ProofError

# The first eight are the test leaves of Certificate Transparency.
LEAVES = [
    *map(bytes.fromhex, ("", "00", "10", "2021", "3031", "40414243", "5051525354555657")),
    bytes(range(0x60, 0x70)),
    *(b"leaf %d" % number for number in range(12)),
]
SIGNER = Signer("example.com/log", bytes(32))


def root(tree: range) -> bytes:
    peaks: list[bytes] = []
    for index, leaf in enumerate(tree):
        merkle.append(peaks, index, LEAVES[leaf])
    return merkle.compute_root(peaks)


def damaged(proof: list[bytes]) -> list[list[bytes]]:
    changes = [], [bytes(32)], [b""]
    return [[*proof, bytes(32)], *(proof[:at] + new + proof[at + 1 :] for at in range(len(proof)) for new in changes)]


def test_roots_and_proofs_are_those_of_certificate_transparency() -> None:
    assert root(range(8)).hex() == "5dc9da79a70659a9ad559cb701ded9a2ab9d823aad2f4960cfe370eff4604328"
    for path, beginnings in (
        ([range(0), range(1), range(5), range(6)], "e3b0c442 6e340b9c 4e3bbb1f 76e67dad"),
        (merkle.inclusion_path(0, 8), "96a296d2 5f083f0a 6b47aaf2"),
        (merkle.inclusion_path(5, 8), "bc1a0643 ca854ea1 d37ee418"),
        (merkle.consistency_path(1, 8), "96a296d2 5f083f0a 6b47aaf2"),
        (merkle.consistency_path(6, 8), "0ebc5d34 ca854ea1 d37ee418"),
        (merkle.consistency_path(2, 5), "5f083f0a bc1a0643"),
    ):
        assert [root(subtree)[:4].hex() for subtree in path] == beginnings.split()


def test_only_the_true_leaf_and_proof_show_inclusion() -> None:
    for size in range(1, len(LEAVES)):
        for index, leaf in enumerate(LEAVES[:size]):
            top = root(range(size))
            proof = list(map(root, merkle.inclusion_path(index, size)))
            merkle.check_inclusion(leaf, index, size, top, proof)
            false = [(b"other", index, proof), (leaf, index + 1, proof), (leaf, index - 1, proof)]
            for content, place, hashes in (*false, *((leaf, index, one) for one in damaged(proof))):
                with pytest.raises(ProofError):
                    merkle.check_inclusion(content, place, size, top, hashes)


def test_only_the_true_roots_and_proof_show_consistency() -> None:
    for size in range(1, len(LEAVES)):
        for known in range(1, size + 1):
            old = root(range(known))
            new = root(range(size))
            proof = list(map(root, merkle.consistency_path(known, size)))
            merkle.check_consistency(known, old, size, new, proof)
            false = [(bytes(32), size, new, proof), (old, size, bytes(32), proof), (old, known - 1, old, [])]
            for claim in (*false, *((old, size, new, one) for one in damaged(proof))):
                with pytest.raises(ProofError):
                    merkle.check_consistency(known, *claim)


def test_a_note_is_signed_as_in_the_example_of_the_go_package() -> None:
    signer = Signer("PeterNeumann", b64decode("AYEKFALVFGyNhPJEMzD1QIDr+Y7hfZx09iUvxdXHKDFz")[1:])
    text = "If you think cryptography is the answer to your problem,\nthen you don't know what your problem is.\n"
    signature = "x08go/ZJkuBS9UG/SffcvIAQxVBtiFupLLr8pAcElZInNIuGUgYN1FFYC2pZSNXgKvqfqdngotpRZb6KE6RyyBwJnAM="
    assert signer.verifier_key == "PeterNeumann+c74f20a3+ARpc2QcUPDhMQegwxbzhKqiBfsVkmqq/LDE4izWy10TW"
    assert signer.sign(text) == f"{text}\n— PeterNeumann {signature}\n"
    assert open_note(signer.sign(text) + "— witness AAAAAAAA\n", signer.verifier_key) == text


@given(st.integers(0, 170), st.characters())
def test_a_changed_checkpoint_is_refused(at: int, letter: str) -> None:
    note = SIGNER.checkpoint(8, root(range(8)))
    assert open_checkpoint(note, SIGNER.verifier_key) == Checkpoint("example.com/log", 8, root(range(8)))
    if note[at] != letter:
        with pytest.raises(ProofError):
            open_checkpoint(note[:at] + letter + note[at + 1 :], SIGNER.verifier_key)


@pytest.mark.parametrize("key", ["", "a+b+c", Signer("example.com/log", b"1" * 32).verifier_key])
def test_a_checkpoint_is_refused_under_another_key(key: str) -> None:
    with pytest.raises(ProofError):
        open_checkpoint(SIGNER.checkpoint(1, bytes(32)), key)
