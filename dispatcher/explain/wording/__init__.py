"""The French and German wording of the market's sentences."""

from pathlib import Path

from dispatcher.languages import Catalogue

CATALOGUE = Catalogue(Path(__file__).with_name("locale"))
