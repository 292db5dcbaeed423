"""Travel times: the market's model, what it learns, and the ETAs that clients see."""
