"""Write reports for people, in three languages: in the terminal, as HTML and as PDF."""
