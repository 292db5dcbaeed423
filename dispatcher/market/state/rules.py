"""Register the command handler ("rule") for each request type, and define the context passed to it.

    @decides(ResumeIntakeRequest)
    def resume_intake(state: MarketState, request: ResumeIntakeRequest, context: Context) -> str:
        ...

A rule reads the state but never modifies it. It either adds events to the context or raises a DispatchError. Its return
value is the ID of whatever it acted on, such as a job, and a retried request receives the same ID.
"""

from collections.abc import Callable
from typing import Any

from dispatcher.core.commands import Command, Kind
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState


class Context(Drafts):
    """A rule's context: the current time, the events drafted so far and the command's metadata."""

    def __init__(self, state: MarketState, now_us: int, command: Command) -> None:
        super().__init__(state, now_us)
        self.request_key = command.request_key
        self.role = command.role
        self.caller_id = command.caller_id
        self.item_id = command.item_id
        self.live = command.live
        self.past = command.past
        self.conflicts = command.conflicts
        self.history = command.history
        self.imported_cells = command.imported_cells
        self.unread_us = command.unread_us


RULES: dict[Kind, Callable[[MarketState, Any, Context], str]] = {}


def decides[Rule: Callable[[MarketState, Any, Context], str]](*kinds: Kind) -> Callable[[Rule], Rule]:
    """Return a decorator that registers a rule for the given request classes or intervention kinds."""

    def register(rule: Rule) -> Rule:
        assert RULES.keys().isdisjoint(kinds), f"{rule.__name__} conflicts with an already registered rule"
        RULES.update(dict.fromkeys(kinds, rule))
        return rule

    return register
