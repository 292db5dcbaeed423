// Light or dark theme: that of the system until the user chooses another one. Runs before the page is drawn.
{
  const chosen = localStorage.getItem("theme");
  if (chosen) document.documentElement.dataset.theme = chosen;
}
