"""Write the tables for analysts to files or to a database: `gig tables`."""
