"""The policy: all parameters of a market as versioned data, read from presets and TOML files."""

from dispatcher.policy.loading import (
    DEFAULT,
    ROW_KEYS,
    changed,
    checked,
    load,
    operator_presets,
    parse,
    preset,
    preset_names,
    servable,
)

__all__ = [
    "DEFAULT",
    "ROW_KEYS",
    "changed",
    "checked",
    "load",
    "operator_presets",
    "parse",
    "preset",
    "preset_names",
    "servable",
]
