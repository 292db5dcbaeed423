"""Read the archive that ExportMyData writes for a courier."""
