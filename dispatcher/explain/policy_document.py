"""Render a policy as Markdown, covering its main rules and each parameter's value, description and source."""

import re

from dispatcher.core.messages import load_comments
from dispatcher.explain.notice import build_short_notice, describe_cost_rules, describe_offer_rules, describe_pay_rules
from dispatcher.policy.document import Parameter, list_parameters
from gig.v1 import pb

# Markdown syntax within a line or at its start. An underscore inside a word has no meaning.
_MARKUP = re.compile(r"[\\`*~|<\[]|&(?=#?\w+;)|(?<![^\W_])_|_(?![^\W_])|^[#>+]|^-(?![^\s-])|(?<=^\d)[.)](?= )")


def format_policy_document(policy: pb.Policy) -> str:
    """Render the whole policy as a Markdown document for everyone it affects."""
    title = f"# Policy {_escape(repr(policy.name))}, version {policy.version}"
    lines = [title, "", _escape(policy.description) or "(no description)", ""]

    rules = (
        *build_short_notice(policy),
        *describe_cost_rules(policy),
        *describe_offer_rules(policy),
        *describe_pay_rules(policy),
    )
    lines += ["For couriers:", "", *(f"- {_escape(rule)}" for rule in rules), ""]

    for section, rows in _group_by_section(policy).items():
        lines += [f"## {section}", ""]
        if meaning := load_comments().get(f"gig.v1.{_get_message_name(policy, section)}"):
            lines += [meaning, ""]

        lines += ["| parameter | value | meaning |", "|---|---|---|"]
        lines += [f"| `{row.path}` | {_escape(row.value)} | {_escape_cell(row.meaning)} |" for row in rows]
        lines.append("")

    if policy.sources:
        lines += ["## Sources", "", "| parameter | source | verified |", "|---|---|---|"]
        for source in policy.sources:
            status = "yes" if source.verified else "not yet"
            lines.append(f"| {_escape(source.parameter)} | {_escape(source.source)} | {status} |")
        lines.append("")

    return "\n".join(lines)


def _group_by_section(policy: pb.Policy) -> dict[str, list[Parameter]]:
    sections: dict[str, list[Parameter]] = {}
    for row in list_parameters(policy):
        section = "general"
        if "." in row.path or "[" in row.path:
            section = row.path.partition(".")[0].partition("[")[0]
        sections.setdefault(section, []).append(row)
    return sections


def _get_message_name(policy: pb.Policy, section: str) -> str:
    field = policy.DESCRIPTOR.fields_by_name.get(section)
    if field is None or field.message_type is None:
        return ""
    return str(field.message_type.name)


def _escape_cell(text: str) -> str:
    return text.replace("|", "\\|")


def _escape(text: str) -> str:
    """Return Markdown for one line that shows a user's text as it was written."""
    return _MARKUP.sub(r"\\\g<0>", " ".join(text.split("\n")))
