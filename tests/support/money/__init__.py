"""Money tests as Markdown tables: ``tables`` reads them, and ``day`` plays their steps on a market."""
