"""Detect tampering by witnessing a server's checkpoints, verifying receipts and checking both against an event log."""

import asyncio
import json
from dataclasses import asdict, dataclass
from datetime import UTC
from pathlib import Path
from time import monotonic
from typing import Annotated, NoReturn

import aiohttp
import typer
from google.protobuf.json_format import MessageToJson, Parse, ParseDict, ParseError
from rich.table import Table

from dispatcher.core import money
from dispatcher.core.formatting import format_moment, pluralise
from dispatcher.core.ids import PSEUDONYM
from dispatcher.core.messages import name_or_number
from dispatcher.core.times import timestamp_us
from dispatcher.log.tree.checkpoints import Checkpoint, open_checkpoint
from dispatcher.log.tree.leaves import LogTree, encode_pay
from dispatcher.log.tree.merkle import ProofError, check_consistency
from dispatcher.log.tree.receipts import LEAF_HEAD, ProvedLine, check_receipt
from gig.v1 import pb
from services.cli import options
from services.cli.failures import FAILED, USAGE, exit_on_error, fail, warn
from services.cli.output import print_table

# Exit code when a witness cannot fetch a checkpoint, so that scripts can tell an outage from tampering.
NO_CHECKPOINT = 3
CALL_TIMEOUT_S = 60.0
# How long to keep retrying, in seconds. The server hashes new events on demand, which can outlast a single request.
RETRY_LIMIT_S = 600.0

ProofFiles = Annotated[
    list[Path] | None,
    typer.Option(
        "--proof",
        help="Verify the log against a witness checkpoint, or a courier's receipt or evidence file. Repeatable.",
        show_default="none",
    ),
]

# --- Files


@dataclass(frozen=True, slots=True)
class Proof:
    """A verified checkpoint or receipt from a file. A bare checkpoint is a receipt with no worker or pay lines."""

    path: Path
    receipt: pb.Receipt
    checkpoint: Checkpoint
    lines: list[ProvedLine]


def read_proofs(path: Path) -> list[Proof]:
    """Read and verify a JSON file containing one proof or a list of proofs. Exit if any of them is invalid."""
    try:
        data = json.loads(path.read_bytes())
        if isinstance(data, dict):
            data = data.get("receipt", data)  # as in the response of GetReceipt
        records = data if data and isinstance(data, list) else [data]
        return [_verify_proof(path, ParseDict(record, pb.Receipt(), ignore_unknown_fields=True)) for record in records]
    except ProofError as error:
        fail(f"{path} proves nothing: {error}", FAILED)
    except ValueError, TypeError, RecursionError, ParseError:
        fail(f"{path} is not a checkpoint or receipt: pass the original JSON file", USAGE)


def _verify_proof(path: Path, message: pb.Receipt) -> Proof:
    if message.worker_id or message.entries:
        checkpoint, lines = check_receipt(message)
    else:
        checkpoint = open_checkpoint(message.checkpoint, message.verifier_key)
        lines = []
    return Proof(path, message, checkpoint, lines)


# --- Checking proofs against a log


class ProofCheck:
    """Checks a log against the proofs in the given files. Events must be added in order, starting with the first."""

    def __init__(self, paths: list[Path] | None) -> None:
        self.proved_events = 0
        self._tree = LogTree()
        self._faults: list[str] = []
        self._erased_ids: set[str] = set()
        # Proofs, keyed by the sequence number of the last event that their checkpoint covers.
        self._proofs_by_size: dict[int, list[Proof]] = {}
        # Receipts and their encoded pay lines, keyed by the sequence number of the event that made the payment.
        self._pay_by_sequence: dict[int, list[tuple[Proof, str]]] = {}

        for path in paths or ():
            for proof in read_proofs(path):
                self._proofs_by_size.setdefault(proof.checkpoint.size, []).append(proof)
                for entry in proof.receipt.entries:
                    sequence = LEAF_HEAD.unpack_from(entry.leaf)[1]
                    self._pay_by_sequence.setdefault(sequence, []).append((proof, entry.pay))

    def add(self, event: pb.Event) -> pb.Event:
        """Check the next event against the proofs and return it unchanged."""
        if not self._proofs_by_size:
            return event

        self._tree.add(event)
        size = self._tree.size
        for proof, pay in self._pay_by_sequence.pop(size, ()):
            payee_ids = [person_id for person_id, logged_pay in encode_pay(event).items() if logged_pay == pay]
            self._check_holder(proof, payee_ids)

        for proof in self._proofs_by_size.pop(size, ()):
            if proof.checkpoint.root == self._tree.root:
                self.proved_events = size
            else:
                cause = self._explain_mismatch(proof)
                self._faults.append(f"{proof.path}: events 1 to {size} do not match its checkpoint: {cause}")
        return event

    def _check_holder(self, proof: Proof, payee_ids: list[str]) -> None:
        """Check that the current event pays the receipt's holder.

        The Merkle tree's leaves do not contain personal IDs, so a checkpoint alone would not reveal a changed payee.
        """
        worker_id = proof.receipt.worker_id
        if worker_id in payee_ids:
            return

        # Only an erasure can explain the missing ID. In that case, no event has the ID and a payee has a pseudonym.
        if worker_id in self._tree.people or not any(map(PSEUDONYM.fullmatch, payee_ids)):
            self._faults.append(f"{proof.path}: event {self._tree.size} is missing the pay lines of {worker_id}")
        elif worker_id not in self._erased_ids:
            self._erased_ids.add(worker_id)
            warn(f"{worker_id}'s pay lines are logged under a pseudonym; this does not prove they requested erasure")

    def _explain_mismatch(self, proof: Proof) -> str:
        """Return the likely reason why a checkpoint's root hash does not match the log's."""
        if self._tree.signer is None:
            return "this log has no key, so it was pseudonymised or changed"
        if self._tree.signer.verifier_key != proof.receipt.verifier_key:
            return "the log has a different key, so either the log or the proof is forged or from another market"
        return "the log was changed"

    def faults(self) -> list[str]:
        """Return a message for each discrepancy. Call this after adding the log's last event."""
        faults = list(self._faults)
        for size, proofs in self._proofs_by_size.items():
            shortfall = f"its checkpoint covers {size} events, but the log has only {self._tree.size}"
            faults += [f"{proof.path}: {shortfall}" for proof in proofs]
        return list(dict.fromkeys(faults))

    def summary(self, events: int) -> str:
        """Summarise what has and has not been proved about the first ``events`` events, assuming no faults."""
        last_proved = min(self.proved_events, events)

        paragraphs = []
        if last_proved > 0:
            paragraphs.append(
                f"Proved: the times, amounts and decisions of events 1 to {last_proved} are unchanged since their "
                "checkpoint. Positions and erasable texts are not covered."
            )
        if last_proved < events:
            paragraphs.append(
                f"Not proved: that nobody has changed events {last_proved + 1} to {events}. For that, give --proof "
                "with a checkpoint or a receipt that somebody other than the operator has kept."
            )
        return "\n".join(paragraphs)


# --- `gig log receipt`


@exit_on_error()
def receipt(
    file: Annotated[Path, typer.Argument(help="Receipt or evidence file saved from the courier page.")],
    as_json: options.Json = False,
) -> None:
    """Verify a courier's receipt offline and list the entries it proves.

    Exits with code 1 if the receipt is invalid.
    """
    proofs = read_proofs(file)

    # Receipts can overlap, such as a daily and a weekly one, so deduplicate the lines.
    signed_lines: dict[tuple[str, str], list[ProvedLine]] = {}
    for proof in proofs:
        if not proof.lines:
            continue
        lines = signed_lines.setdefault((proof.receipt.worker_id, proof.receipt.verifier_key), [])
        seen_lines = set(lines)
        lines += [line for line in proof.lines if line not in seen_lines]

    if not signed_lines:
        warn(f"{file} has a valid checkpoint, but no pay lines")
    for (worker_id, key), lines in signed_lines.items():
        if as_json:
            print(json.dumps({"worker_id": worker_id, "verifier_key": key, "lines": [*map(asdict, lines)]}))
        else:
            _print_lines(lines)
            print(f"Proved: {pluralise(len(lines), 'line')} of {worker_id}, signed with the key\n{key}")
            print("Not proved: that this is the operator's key. Compare it with the key of a witness.")


def _print_lines(lines: list[ProvedLine]) -> None:
    table = Table("event", "time", "job", "line", "amount")
    for line in sorted(lines, key=lambda line: line.sequence):
        kind = name_or_number(pb.PriceLineKind, line.kind)
        amount = money.format_money(line.minor_units, line.currency_code)
        table.add_row(str(line.sequence), format_moment(line.time_us, UTC), line.job_id, kind.replace("_", " "), amount)
    print_table(table)


# --- `gig log witness`


@exit_on_error()
def witness(
    url: Annotated[str, typer.Argument(help="Base URL of the server, such as https://gig.example.com.")],
    token: Annotated[str, typer.Option(envvar="GIG_TOKEN", help="A representative's key from /measures, or a token.")],
    file: Annotated[Path, typer.Option(help="File that stores the latest checkpoint.")] = Path("checkpoint.json"),
    market: Annotated[str, typer.Option(help="Market ID.", show_default="the token's market, if it has only one")] = "",
) -> None:
    """Verify that a server's event log has only been appended to since the last run, and save its checkpoint.

    No events are read. If earlier entries have been altered, the command leaves the file unchanged and exits with code
    1. It exits with code 3 if the server returns no checkpoint.
    """
    if not url.startswith(("https://", "http://")):
        fail(f"{url}: the URL must start with https:// or http://", USAGE)

    proofs = read_proofs(file) if file.exists() else []
    if any(proof.lines for proof in proofs):
        fail(f"--file: {file} contains a receipt, which would be overwritten: choose another file", USAGE)
    previous = proofs[0] if proofs else None
    known_size = previous.checkpoint.size if previous else 0

    response = asyncio.run(_fetch_checkpoint(url, token, market, known_size))
    key = previous.receipt.verifier_key if previous else response.verifier_key
    try:
        latest = open_checkpoint(response.checkpoint, key)
        if previous:
            check_consistency(known_size, previous.checkpoint.root, latest.size, latest.root, response.consistency)
    except ProofError as error:
        _report_conflict(file, response, key, error)

    temp_file = file.with_suffix(".unfinished")
    temp_file.write_text(MessageToJson(pb.Receipt(checkpoint=response.checkpoint, verifier_key=key)), "utf-8")
    temp_file.replace(file)

    summary = f"{file} now holds the checkpoint of {pluralise(latest.size, 'event')} of {latest.origin}."
    if previous:
        print(f"{summary} The first {known_size} are unchanged.")
    else:
        print(f"{summary} Later runs check them with the key\n{key}")


def _report_conflict(file: Path, response: pb.GetCheckpointResponse, key: str, error: ProofError) -> NoReturn:
    """Save the first response that contradicts the checkpoint in ``file`` as evidence, and exit with an error."""
    conflict = file.with_suffix(".conflict.json")
    if not conflict.exists():
        conflict.write_text(MessageToJson(response), "utf-8")

    if response.verifier_key != key:
        warn(f"the key has changed from {key} to {response.verifier_key}: check the address and --market")
    for rewind in response.rewinds:
        cause = "a backup was restored" if rewind.restored else "its database lost events"
        time = format_moment(timestamp_us(rewind.time), UTC)
        warn(f"the server claims that the log was rolled back to event {rewind.last_sequence} on {time}, as {cause}")

    fail(f"the log's history has changed: {error}. Keep {file} and {conflict} as evidence", FAILED)


async def _fetch_checkpoint(url: str, token: str, market: str, known_size: int) -> pb.GetCheckpointResponse:
    address = f"{url.rstrip('/')}/gig.v1.LogService/GetCheckpoint"
    headers = {"Authorization": f"Bearer {token.strip()}"}
    if market:
        headers["gig-market"] = market

    deadline_s = monotonic() + RETRY_LIMIT_S
    try:
        async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(CALL_TIMEOUT_S), headers=headers) as session:
            while True:
                async with session.post(address, json={"knownSize": known_size}) as response:
                    text = await response.text()
                    pause = response.headers.get("Retry-After", "")

                if response.ok or not pause.isdecimal():
                    break
                if not 0 < int(pause) < deadline_s - monotonic():
                    break
                warn(f"the server is busy: retrying in {pause} s")
                await asyncio.sleep(int(pause))

        if response.ok:
            result = Parse(text, pb.GetCheckpointResponse(), ignore_unknown_fields=True)
            open_checkpoint(result.checkpoint, result.verifier_key)  # an unsigned response cannot prove tampering
            return result
        reason = f"HTTP {response.status} {text!r:.300}"
    except (aiohttp.ClientError, TimeoutError, ValueError, ParseError) as error:
        reason = str(error) or "no response"

    fail(f"{url} did not return a checkpoint, so nothing was checked: {reason}", NO_CHECKPOINT)
