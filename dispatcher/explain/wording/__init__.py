"""The French and German wording of the market's sentences: the catalogue, and texts from the log."""

from pathlib import Path

from dispatcher.languages import Catalogue

CATALOGUE = Catalogue(Path(__file__).with_name("locale"))
