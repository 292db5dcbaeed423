"""Travel times and distances: straight lines, speeds by the hour, and roads."""
