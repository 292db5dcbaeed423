"""What the market's sentences need in French and German: their catalogue, quantities, and texts from the log."""

from pathlib import Path

from dispatcher.explain.languages import Catalogue

CATALOGUE = Catalogue(Path(__file__).with_name("locale"))
