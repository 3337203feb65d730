"""The page's only script. It keeps the view current, and says so when peerd no longer answers.

A reload would wipe what the reader has typed, and browsers skip it for an address with `#`. So the script
fetches the same view, and replaces everything but the form. Without scripts, the page is a snapshot.
"""

REFRESH_SECONDS = 5

SCRIPT = """
const seconds = Number(document.currentScript.dataset.seconds);
const all = selector => [...document.querySelectorAll(selector)];
const place = node => node.closest("section")?.id + " " + (node.href || node.textContent.slice(0, 80));
function update(old, fresh) {
  const withForm = parent => [...parent.children].find(child => child.matches("form, :has(form)"));
  const kept = withForm(old), twin = withForm(fresh), nodes = [...fresh.childNodes];
  if (!kept || !twin) return old.replaceChildren(...nodes);
  for (const node of [...old.childNodes]) if (node !== kept) node.remove();
  kept.before(...nodes.slice(0, nodes.indexOf(twin)));
  kept.after(...nodes.slice(nodes.indexOf(twin) + 1));
  if (!kept.matches("form")) update(kept, twin);
}
function show(fresh) {
  const opened = all("details[open]").map(node => node.id || place(node));
  const focused = document.activeElement.matches("a") && place(document.activeElement);
  document.title = fresh.title;
  all("link[rel=icon]")[0].href = fresh.querySelector("link[rel=icon]").href;
  update(document.body, fresh.body);
  for (const node of all("details")) node.open = opened.includes(node.id || place(node));
  if (focused) all("a").find(node => place(node) === focused)?.focus({preventScroll: true});
}
let isBusy = false;
async function refresh() {
  if (isBusy || document.hidden) return;
  isBusy = true;
  try {
    const answer = await fetch(location.href, {cache: "no-store", signal: AbortSignal.timeout(10000)});
    show(new DOMParser().parseFromString(await answer.text(), "text/html"));
  } catch {
    const summary = all(".summary")[0];
    summary.className = "summary unknown";
    summary.textContent = summary.dataset.unanswered;
    document.title = "? No answer – peerd";
    all("link[rel=icon]")[0].href = "data:,";
  }
  isBusy = false;
}
setInterval(refresh, 1000 * seconds);
document.addEventListener("visibilitychange", refresh);
"""
