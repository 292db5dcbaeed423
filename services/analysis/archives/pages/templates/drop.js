// A file that is dropped anywhere on the page goes into the form. The form also works without this script.
addEventListener("dragover", (event) => event.preventDefault());
addEventListener("drop", (event) => {
  event.preventDefault();
  const form = document.forms[0];
  form.elements.archive.files = event.dataTransfer.files;
  form.requestSubmit();
});
