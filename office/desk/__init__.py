"""The dispatch desk's views: the board, job and courier lists, timelines, and the live and past overview."""
