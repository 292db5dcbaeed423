"""Track account standing, conduct counts, blocked client-courier pairs and the pseudonyms of erased people."""

from dataclasses import dataclass, field, replace
from typing import Self

from dispatcher.core.errors import WrongState
from dispatcher.core.exhaustive import check_same_members
from dispatcher.core.ids import keyed_hash, pack
from dispatcher.core.messages import copy_message, copy_messages, parse_enum_value, value_name
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.core.times import SECOND, round_us, timestamp, timestamp_us
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
    rename_key,
    select_records,
)
from dispatcher.policy.defaults import half_life_s
from gig.v1 import pb
from ratings.book import ScoreRules
from ratings.standing import NO_CONDUCT, Conduct, Level, StandingCause, StandingRule


@dataclass(frozen=True, slots=True, kw_only=True)
class Account:
    """A person's standing and the latest decision about it.

    Attributes:
        ratings_judged: How many of the person's ratings a human has already reviewed. Rules only consider later ones.
    """

    level: Level = Level.GOOD
    since_us: int = 0
    change: pb.StandingChange | None = None
    decision_id: str = ""
    contest_by_us: int = 0
    conduct: Conduct = NO_CONDUCT
    ratings_judged: int = 0

    @property
    def is_restricted(self) -> bool:
        """Return whether a human has restricted or ended the account."""
        return self.level >= Level.RESTRICTED

    @property
    def is_set_by_human(self) -> bool:
        """Return whether a human made the last decision about the account."""
        return self.change is not None and bool(self.change.decided_by_ids)

    def check_unrestricted(self) -> None:
        """Raise WrongState if a human has restricted or ended the account."""
        if self.is_restricted:
            raise WrongState(
                f"ACCOUNT_{self.level.name}",
                f"this account is {self.level.name.lower()}: call GetStanding for the reason, or ContestDecision to "
                "request a review",
                decision_id=self.decision_id,
            )


def person_key(secret: bytes, person_id: str) -> bytes:
    """Return the keyed hash that lets a market recognise an erased person's ID without storing it."""
    return keyed_hash(secret, pack(("erased person", person_id)))


@dataclass(slots=True)
class FormerNames:
    """The pseudonyms of erased people who had a sanction or block, which remains recorded under the pseudonym."""

    # The market's secret, from which each person_key is derived
    secret: bytes = b""
    # person_key -> pseudonyms, oldest first
    by_key: dict[bytes, list[str]] = field(default_factory=dict)
    # Pseudonym -> ID, for couriers who have been online since their erasure. Derived from by_key and the courier list.
    couriers: dict[str, str] = field(default_factory=dict)

    def add(self, key: bytes, pseudonym: str) -> None:
        """Record a pseudonym, ignoring duplicates. An empty key means that the person is forgotten entirely."""
        if not key:
            return

        pseudonyms = self.by_key.setdefault(key, [])
        if pseudonym not in pseudonyms:
            pseudonyms.append(pseudonym)

    def get_pseudonyms(self, person_id: str) -> list[str]:
        """Return a person's pseudonyms, newest first."""
        if not self.by_key:
            return []
        return self.by_key.get(person_key(self.secret, person_id), [])[::-1]

    def note_courier(self, courier_id: str) -> None:
        """Link a courier's ID to the pseudonyms from any earlier erasures."""
        self.couriers.update(dict.fromkeys(self.get_pseudonyms(courier_id), courier_id))

    def forget_courier(self, courier_id: str) -> None:
        """Unlink a courier's ID from their pseudonyms when they are erased again."""
        self.couriers = {pseudonym: name for pseudonym, name in self.couriers.items() if name != courier_id}

    def resolve_current_id(self, courier_id: str) -> str:
        """Map a returning courier's pseudonym to their current ID. Any other ID is returned unchanged."""
        return self.couriers.get(courier_id, courier_id)


GOOD_ACCOUNT = Account()


@dataclass(slots=True, kw_only=True)
class Standing(FeatureState):
    """Account standing and blocked pairs. Both survive an erasure, under the person's pseudonym.

    Attributes:
        accounts: Accounts, keyed by person ID.
        findings: Standing rule findings that are awaiting a decision, keyed by person ID.
        blocked: The couriers who must never be matched with a client, keyed by client ID.
    """

    accounts: dict[str, Account] = field(default_factory=dict)
    findings: dict[str, pb.StandingChange] = field(default_factory=dict)
    blocked: dict[str, set[str]] = field(default_factory=dict)
    former_names: FormerNames = field(default_factory=FormerNames)

    def account(self, person_id: str) -> Account:
        """Return a person's account, including any standing from before an erasure. Defaults to good standing."""
        own_account = self.accounts.get(person_id, GOOD_ACCOUNT)
        holder = self.find_holder(person_id)
        if holder == person_id:
            return own_account
        return replace(self.accounts[holder], conduct=own_account.conduct, ratings_judged=own_account.ratings_judged)

    def get_names(self, person_id: str) -> list[str]:
        """Return a person's ID, followed by the pseudonyms whose sanctions and blocks apply to them."""
        return [person_id, *self.former_names.get_pseudonyms(person_id)]

    def find_holder(self, person_id: str) -> str:
        """Return the ID or pseudonym under which a person's standing is recorded.

        A restricted account takes priority, then the current ID if it has a decision, then a pseudonym whose standing
        was set by a human.
        """
        if not self.former_names.by_key:
            return person_id

        accounts = {name: self.accounts.get(name, GOOD_ACCOUNT) for name in self.get_names(person_id)}
        for name, account in accounts.items():
            if account.is_restricted:
                return name

        if accounts[person_id].change is not None:
            return person_id

        for name, account in accounts.items():
            if account.is_set_by_human:
                return name
        return person_id

    def blocks_between(self, client_id: str, courier_id: str) -> list[tuple[str, str]]:
        """Return the blocks between two people as (client, courier) pairs, using the recorded IDs or pseudonyms."""
        blocks = []
        for client in self.get_names(client_id):
            if client in self.blocked:
                blocks += [(client, name) for name in self.get_names(courier_id) if name in self.blocked[client]]
        return blocks

    def blocked_couriers(self, client_id: str) -> list[str]:
        """Return the sorted IDs or pseudonyms of the couriers who must never be matched with a client."""
        if not self.blocked:
            return []
        return sorted({courier for name in self.get_names(client_id) for courier in self.blocked.get(name, ())})

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.accounts.extend(_save_account(person_id, self.accounts[person_id]) for person_id in sorted(self.accounts))
        saved.found.extend(change for _, change in sorted(self.findings.items()))

        for client_id, courier_ids in sorted(self.blocked.items()):
            for courier_id in sorted(courier_ids):
                saved.blocked.add(client_id=client_id, courier_id=courier_id)
        for key, pseudonyms in self.former_names.by_key.items():
            for pseudonym in pseudonyms:
                saved.former_names.add(person_key=key, pseudonym=pseudonym)

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        standing = cls(
            accounts={row.person_id: _restore_account(row) for row in saved.accounts},
            findings={change.person_id: change for change in copy_messages(saved.found)},
            former_names=FormerNames(saved.secret),
        )

        for pair in saved.blocked:
            standing.blocked.setdefault(pair.client_id, set()).add(pair.courier_id)
        for former in saved.former_names:
            standing.former_names.add(former.person_key, former.pseudonym)
        for courier in saved.couriers:
            standing.former_names.note_courier(courier.courier_id)
        return standing

    def rename(self, erased: Erased, touched: TouchedRecords) -> None:
        person_id = erased.person_id
        if person_id in self.findings:
            redact_record(self.findings[person_id], erased)

        for account_id, account in select_records(self.accounts, {person_id, *touched.accounts}).items():
            if account.change is not None:
                self.accounts[account_id] = replace(account, change=redact_record(copy_message(account.change), erased))

        for courier_ids in self.blocked.values():
            if person_id in courier_ids:
                courier_ids.remove(person_id)
                courier_ids.add(erased.pseudonym)

        rename_key(self.accounts, erased)
        rename_key(self.findings, erased)
        rename_key(self.blocked, erased)
        self.former_names.forget_courier(person_id)


def _save_account(person_id: str, account: Account) -> pb.PersonAccount:
    conduct = account.conduct
    return pb.PersonAccount(
        person_id=person_id,
        level=level_to_proto(account.level),
        since=timestamp(account.since_us),
        change=account.change,
        decision_id=account.decision_id,
        contest_by=timestamp(account.contest_by_us),
        accepted=conduct.accepted,
        released=conduct.released,
        declined=conduct.declined,
        answered=conduct.answered,
        safety_reports=conduct.safety_reports,
        as_of=timestamp(round_us(conduct.as_of_s * SECOND)),
        ratings_judged=account.ratings_judged,
    )


def _restore_account(record: pb.PersonAccount) -> Account:
    conduct = Conduct(
        accepted=record.accepted,
        released=record.released,
        declined=record.declined,
        answered=record.answered,
        safety_reports=record.safety_reports,
        as_of_s=timestamp_us(record.as_of) / SECOND,
    )
    change = copy_message(record.change) if record.HasField("change") else None

    return Account(
        level=Level(record.level),
        since_us=timestamp_us(record.since),
        change=change,
        decision_id=record.decision_id,
        contest_by_us=timestamp_us(record.contest_by),
        conduct=conduct,
        ratings_judged=record.ratings_judged,
    )


# --- Conversions from the API and the policy

check_same_members(Level, pb.StandingLevel)
check_same_members(StandingCause, pb.StandingCause)


def level_to_proto(level: Level) -> pb.StandingLevel.ValueType:
    """Convert a standing level to its protobuf enum value."""
    return parse_enum_value(pb.StandingLevel, level.name)


def cause_from_proto(cause: pb.StandingCause.ValueType) -> StandingCause:
    """Convert a protobuf enum value to a ``StandingCause``."""
    return StandingCause[value_name(pb.StandingCause, cause).upper()]


def build_score_rules(policy: pb.RatingPolicy) -> ScoreRules:
    """Build a policy's rules for turning ratings into scores."""
    return ScoreRules(
        half_life_s=half_life_s(policy),
        prior_weight=policy.prior_weight,
        prior_mean=policy.prior_mean,
        market_weight=policy.market_weight,
        leniency_weight=policy.leniency_weight,
        leniency_limit=policy.leniency_limit,
    )


def build_standing_rules(policy: pb.StandingPolicy) -> tuple[StandingRule, ...]:
    """Build the threshold rules that a policy applies to each account."""
    return tuple(
        StandingRule(row.name, cause_from_proto(row.cause), row.threshold, row.min_count, Level(row.level))
        for row in policy.rules
    )
