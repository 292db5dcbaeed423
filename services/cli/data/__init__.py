"""Commands that read or export data: logs, ledgers, measures, tables, archives, travel times and the contract."""
