"""What all of the dispatcher shares: errors, ids, time, money, commands, events and their validation."""
