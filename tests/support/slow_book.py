"""A plain book of ratings that computes every score from all ratings, as an oracle."""

from ratings.book import ScoreRules


class SlowBook:
    """Computes every score from all ratings, by its definition."""

    def __init__(self, rules: ScoreRules) -> None:
        self.rules = rules
        # rated, rater, stars, time, what it counts, residual
        self.all: list[tuple[str, str, int, float, float, float]] = []

    def mean(self) -> float:
        weight = self.rules.market_weight + len(self.all)
        return (self.rules.market_weight * self.rules.prior_mean + sum(row[4] for row in self.all)) / weight

    def score(self, person: str, now: float) -> float:
        half_life = self.rules.half_life_s
        rows = [row for row in self.all if row[0] == person]
        weights = [1.0 if half_life is None else 2.0 ** (-(now - row[3]) / half_life) for row in rows]
        top = self.rules.prior_weight * self.mean() + sum(w * row[4] for w, row in zip(weights, rows, strict=True))
        return top / (self.rules.prior_weight + sum(weights))

    def leniency(self, rater: str) -> float:
        if not self.rules.leniency_weight:
            return 0.0
        residuals = [row[5] for row in self.all if row[1] == rater]
        bias = sum(residuals) / (self.rules.leniency_weight + len(residuals))
        return max(-self.rules.leniency_limit, min(self.rules.leniency_limit, bias))

    def add(self, person: str, rater: str, stars: int, now: float) -> None:
        counted = min(5.0, stars + max(0.0, -self.leniency(rater)))
        self.all.append((person, rater, stars, now, counted, stars - self.score(person, now)))
