"""The French and German wording of the market's sentences: the catalogue, quantities, and texts from the log."""

from pathlib import Path

from dispatcher.explain.languages import Catalogue

CATALOGUE = Catalogue(Path(__file__).with_name("locale"))
