"""Write the tables for analysts to files: `gig tables`."""
