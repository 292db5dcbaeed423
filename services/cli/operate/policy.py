"""`gig policy`: show, compare and publish policies."""

import hashlib
import json
import sys
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Annotated, ClassVar

import typer
from rich.console import Console, ConsoleOptions, RenderResult
from rich.markdown import Markdown, MarkdownElement, TableElement
from rich.table import Column, Table

from dispatcher import policy as policies
from dispatcher.core.errors import PolicyError
from dispatcher.core.formatting import format_moment
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.explain.guarantees import describe_doubtful_rates
from dispatcher.explain.policy_changes import summarise_changes
from dispatcher.explain.policy_document import format_policy_document
from dispatcher.explain.policy_warnings import list_policy_warnings
from dispatcher.languages import ENGLISH
from dispatcher.policy.defaults import get_policy_time_zone
from dispatcher.policy.document import Difference, diff_policies, list_parameters
from dispatcher.policy.merging import find_conflicts, find_own_values, merge_policies, write_changes
from dispatcher.policy.statutes import statutes
from gig.client import CallError, InvalidRequest, OperatorClient
from gig.v1 import pb
from services.cli import options
from services.cli.connection import RunningServer, with_server
from services.cli.failures import FAILED, fail, warn
from services.cli.operate.lookups import to_dict
from services.cli.output import print_table
from services.cli.policy_preview import print_preview

# Timeout for a preview, in wall-clock seconds. It is long because a preview replays 30 days at low priority.
PREVIEW_TIMEOUT_S = 300.0

policy_app = typer.Typer(help="Show, compare or publish policies.", no_args_is_help=True)

PolicyName = Annotated[
    str | None, typer.Argument(help="Preset name or TOML file.", show_default="the running server's policy")
]
Notice = Annotated[
    float,
    typer.Option(min=0, max=366, help="Days until the policy takes effect.", show_default="the current notice period"),
]
TimeZone = Annotated[
    str,
    typer.Option(
        help="The market's time zone, such as Europe/Paris.", show_default="from the policy, otherwise unchanged"
    ),
]


class _ParameterTable(TableElement):
    """A table that never truncates words and never wraps parameter names."""

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        for table in super().__rich_console__(console, options):
            if isinstance(table, Table):
                table.columns[0].no_wrap = True
                for column in table.columns:
                    column.overflow = "fold"
            yield table


class _PolicyMarkdown(Markdown):
    elements: ClassVar[dict[str, type[MarkdownElement]]] = {**Markdown.elements, "table_open": _ParameterTable}


@policy_app.command()
@with_server
def show(
    server: RunningServer,
    name: PolicyName = None,
    as_markdown: Annotated[bool, typer.Option("--markdown", help="Print Markdown.")] = False,
    as_json: options.Json = False,
) -> None:
    """Show the value and meaning of every policy parameter, and warn about any that need attention."""
    policy = _load_policy(name, server)
    if as_json:
        print(json.dumps(to_dict(policy)))
    elif as_markdown:
        typer.echo(format_policy_document(policy))
    else:
        Console().print(_PolicyMarkdown(format_policy_document(policy)))

    today = datetime.now(get_policy_time_zone(policy)).date()
    for warning in filter(None, [*list_policy_warnings(policy), describe_doubtful_rates(policy, str(today))]):
        typer.echo(f"Warning: {warning}", err=as_json or as_markdown)


@policy_app.command()
@with_server
def diff(
    before: Annotated[str, typer.Argument(help="Preset name or TOML file.")],
    server: RunningServer,
    after: PolicyName = None,
    as_json: options.Json = False,
) -> None:
    """List the parameters that differ between two policies. The exit code is 0 even if there are differences."""
    old = _load_policy(before, server)
    new = _load_policy(after, server)
    if after is None:
        old = policies.load(before, new)  # as it would be published
    _show_difference(old, new, as_json)


@policy_app.command()
@with_server
def publish(
    name: Annotated[str, typer.Argument(help="Preset name or TOML file.")],
    server: RunningServer,
    notice: Notice = 0,
    time_zone: TimeZone = "",
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show what would change.")] = False,
    update: Annotated[bool, typer.Option("--update", help="Merge changes made elsewhere into the file first.")] = False,
    overwrite: Annotated[
        bool,
        typer.Option("--overwrite", help="Overwrite changes made elsewhere (with --update, only conflicting ones)."),
    ] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Skip the confirmation prompt after the preview.")] = False,
    as_json: options.Json = False,
) -> None:
    """Publish a policy to a running server.

    First shows the changes, example trips and what the last 30 days would have paid. At a terminal, it then asks for
    confirmation.

    The policy takes effect after the current policy's notice period or after --notice days, whichever is longer, or
    immediately if there is no notice period. Emergency surge caps do not require notice. If the policy does not specify
    a time zone, a travel model or a retention period, the market keeps its current one.

    A file is rejected if it would undo a change made at the dispatch desk, through the API or from another file. Use
    --update to merge those changes. If both sides changed the same parameter, nothing is published. A preset is
    rejected if it would reset a value that the market has set itself.
    """
    policies.load(name)  # report an invalid file even if the server is unreachable
    file_id = "" if name in policies.preset_names() else _compute_file_id(Path(name))
    with server.client(changes=True) as client:
        published = client.policy()
        old = published.policy
        latest = published.announced.policy if published.HasField("announced") else old
        new = policies.load(name, latest)
        new.time_zone = time_zone or new.time_zone or latest.time_zone or old.time_zone
        policies.validate_policy(new, name)

        # Skip the merge if the currency differs, because the market will reject the policy anyway.
        if file_id and (update or not overwrite) and new.currency_code == old.currency_code:
            past = client.call(pb.ComparePolicyRequest(file_id=file_id))
            merged = merge_policies(past.file_policy, new, latest)
            if not overwrite:
                conflicts = find_conflicts(past.history, file_id, merged, latest, has_gaps=past.history_has_gaps)
                is_new_path = all(entry.file_id != file_id for entry in past.history)
                _reject_conflicts(name, conflicts, new.currency_code, is_new_path=is_new_path)

            if rows := diff_policies(merged, new, with_labels=True):
                _show_rows(f"{name} is missing changes that were made elsewhere:", rows, new.currency_code)
                if not update:
                    _confirm_update(name, can_ask=not (dry_run or as_json))
                new = _update_file(name, new, merged, latest, dry_run=dry_run)

        if not (file_id or overwrite) and new.currency_code == old.currency_code:
            _reject_reset(name, find_own_values(latest, new), new.currency_code, dry_run=dry_run)

        if dry_run and as_json:
            _show_difference(old, new, as_json=True)
            return

        preview = _fetch_preview(server, new)
        for warning in preview.warnings:
            warn(warning)
        if not as_json:
            _show_difference(old, new, as_json=False)
            hint = "For every courier, use the desk's Policy tab or the PreviewPolicy method."
            print_preview(preview, hint, get_policy_time_zone(old), partial(_fetch_name, client))
        if dry_run:
            return
        if not (yes or as_json) and sys.stdin.isatty() and not typer.confirm("Publish it?"):
            fail("nothing was published", FAILED)

        effective_time = None
        wait = timedelta(days=notice)
        if wait > old.notice_period.ToTimedelta():  # otherwise, the server computes the time from the notice period
            # Use the market's clock, which runs faster in demos and so may be ahead of this machine's.
            effective_time = timestamp(timestamp_us(client.market().time) + round(wait.total_seconds() * SECOND))
        request = pb.SetPolicyRequest(policy=new, effective_time=effective_time, based_on=latest, file_id=file_id)
        response = client.call(request)

    if as_json:
        start = response.effective_time.ToJsonString()
        print(json.dumps({"name": new.name, "effective_time": start, "preview": to_dict(preview)}))
        return

    start = format_moment(timestamp_us(response.effective_time), get_policy_time_zone(old))
    typer.echo(f"Policy {new.name!r} takes effect at {start}.")


def _fetch_preview(server: RunningServer, policy: pb.Policy) -> pb.PolicyPreview:
    """Fetch the policy's preview. If that fails but the policy was not rejected, warn and return an empty one."""
    with server.client(timeout_s=PREVIEW_TIMEOUT_S) as client:
        try:
            with Console(stderr=True).status("Repricing the last 30 days"):
                preview: pb.PolicyPreview = client.call(pb.PreviewPolicyRequest(policy=policy)).preview
        except InvalidRequest:
            raise
        except CallError as error:
            typer.echo(f"Warning: the preview failed: {error.message}", err=True)
            return pb.PolicyPreview()
    return preview


def _fetch_name(client: OperatorClient, courier_id: str) -> str:
    """Return a courier's display name, or their ID if they have none."""
    name: str = client.call(pb.GetProfileRequest(person_id=courier_id)).profile.display_name
    return name or courier_id


def _compute_file_id(path: Path) -> str:
    """Return the file's ID for the event log. The path is hashed because it may contain a person's name."""
    return hashlib.sha256(bytes(path.resolve())).hexdigest()


def _reject_conflicts(name: str, rows: list[Difference], currency: str, *, is_new_path: bool) -> None:
    """If there are any conflicts, list them and exit with an error."""
    if rows:
        _show_rows(f"{name} conflicts with changes that were made elsewhere, or may have been:", rows, currency)
        if is_new_path:
            typer.echo(
                f"{name} has never been published from this path, as after a move or a restore. "
                "These conflicts may therefore be your own earlier edits.",
                err=True,
            )
        text = (
            "nothing was published. To keep one of the market's values, copy it into the file. "
            "To publish the file's values of these parameters, add --update --overwrite, "
            "which keeps the market's other changes"
        )
        fail(text, FAILED)


def _reject_reset(preset: str, rows: list[Difference], currency: str, *, dry_run: bool) -> None:
    """If a preset would reset any of the market's own values, list them, and exit with an error unless in a dry run."""
    if rows:
        _show_rows(f"The preset {preset} would reset the market's own values:", rows, currency, "preset")
        key = "statute" if preset in statutes() else "extends"
        advice = f'To keep them, set {key} = "{preset}" in your policy file. To reset them, add --overwrite'
        if not dry_run:
            fail(f"nothing was published. {advice}", FAILED)
        warn(f"without --dry-run, this preset would be rejected. {advice}")


def _show_rows(title: str, rows: list[Difference], currency: str, source: str = "file") -> None:
    typer.echo(title, err=True)
    for line in summarise_changes(rows, (currency, currency), ENGLISH):
        values = f"{line.before or 'not set'} in the market, {line.after or 'not set'} in the {source}"
        typer.echo(f"  {line.parameter or line.label}: {values}", err=True)


def _confirm_update(name: str, *, can_ask: bool) -> None:
    """Ask for confirmation to update the file. Exit if the user declines or cannot be prompted."""
    question = f"Copy them into {name}, keep your own edits, and publish it?"
    if not (can_ask and sys.stdin.isatty() and typer.confirm(question)):
        text = "nothing was published. Add --update to copy these changes into the file, or --overwrite to undo them"
        fail(text, FAILED)


def _update_file(name: str, old: pb.Policy, new: pb.Policy, running: pb.Policy, *, dry_run: bool) -> pb.Policy:
    """Apply the changes between ``old`` and ``new`` to a policy file and return ``new``. Exit if that fails."""
    text = write_changes(Path(name).read_text("utf-8-sig"), old, new)
    written = pb.Policy()
    with suppress(PolicyError):
        written = policies.parse(text, name, running, Path(name))

    written.time_zone = new.time_zone
    if written != new:  # for example, pay floors can come from a statute instead of the file
        fail(f"{name} cannot be updated automatically: copy these changes into it, and publish it again", FAILED)

    if not dry_run:
        Path(name).write_text(text, "utf-8")
        typer.echo(f"{name} now has these changes.", err=True)
    return new


def _load_policy(name: str | None, server: RunningServer) -> pb.Policy:
    if name is not None:
        return policies.load(name)
    with replace(server, operator=server.operator or "cli").client() as client:
        return client.policy().policy


def _show_difference(old: pb.Policy, new: pb.Policy, as_json: bool) -> None:
    rows = diff_policies(old, new)
    if as_json:
        names = ("parameter", "before", "after", "meaning")
        print(json.dumps([dict(zip(names, row, strict=False)) for row in rows]))
        return

    if not rows:
        typer.echo(f"{old.name!r} and {new.name!r} have the same {len(list_parameters(old))} parameters.")
        return

    lines = summarise_changes(rows, (old.currency_code, new.currency_code), ENGLISH)
    # Other parameters go by their names in the file, and come with an explanation.
    if parameters := [(line.parameter, line.before, line.after, line.meaning) for line in lines if line.parameter]:
        table = Table(Column("parameter", no_wrap=True), f"before ({old.name})", f"after ({new.name})", "meaning")
        print_table(table, parameters)
    for line in lines:
        if not line.parameter:
            typer.echo(f"{line.label}: {line.before or 'not set'} → {line.after or 'not set'}")
