"""Who is signed in: invitations, the devices that have used them, and sign-outs."""
