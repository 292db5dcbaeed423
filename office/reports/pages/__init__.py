"""The text of the Platform Work Directive reports, in English, French and German."""
