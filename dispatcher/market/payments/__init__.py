"""What a job's money depends on: evidence, held pay, cash, accounts, tips and expenses."""
