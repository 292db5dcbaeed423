"""Travel times and distances: straight lines, learned times, and roads."""
