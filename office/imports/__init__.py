"""Parse CSV and XLSX spreadsheets, including order lists and local dates and times."""
