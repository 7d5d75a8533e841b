// The page of colleagues: the server searches while the visitor types, and the details of a person open in a dialog.
const finder = document.querySelector("form.finder");
const dialog = document.querySelector(".reception dialog");
const calls = document.getElementById("calls");
const several = document.getElementById("chosen");
let searches = 0, searching = Promise.resolve(), refreshed = Date.now(), opener;

// Replaces the people by those whom the address of the page selects. The focus stays on its person.
async function refresh() {
  const own = ++searches;
  refreshed = Date.now();
  const page = await load(location.href);
  if (own !== searches) return;
  const fresh = page?.getElementById("found");
  if (!fresh) return warn(problemOf(page));
  // During an upgrade a server of another release may answer.
  if (!page.getElementById("screen")) return reload();
  show(document.getElementById("count"), page.getElementById("count").textContent);
  document.getElementById("screen").href = page.getElementById("screen").href;
  if (several) several.action = page.getElementById("chosen").action;
  const outline = (part) => all("h2, a, .empty, .caution, .number", part).map((element) => element.getAttribute("href") || element.textContent).join();
  const people = all("[data-who]", fresh).map((tile) => followed.get(tile.dataset.who));
  const isFollowed = people.every(Boolean);
  if (outline(fresh) === outline(found) && (isFollowed || page.body.dataset.events === document.body.dataset.events)) return;
  const focused = found.contains(document.activeElement) && document.activeElement.dataset.who;
  const ticked = all(":checked", found);
  found.replaceChildren(...fresh.childNodes);
  ticked.forEach(keepTicked);
  offerSeveral();
  prepare(found);
  fit();
  if (focused) focusPerson(focused);
  // The open stream has the people of most searches, and perhaps newer statuses than the page.
  if (isFollowed) return people.forEach(update);
  document.body.dataset.events = page.body.dataset.events;
  release();
  tick();
}
// A ticked person whom a new search does not find stays in view, below the results.
function keepTicked(box) {
  const fresh = all(`[name=who][value="${CSS.escape(box.value)}"]`, found);
  for (const other of fresh) other.checked = true;
  if (fresh.length) return;
  const name = (box.parentElement.querySelector(".name") ?? box.parentElement).textContent;
  const label = Object.assign(document.createElement("label"), { className: "flag" });
  label.append(box, name);
  found.append(label);
}
const problemOf = (page) => page?.querySelector("main p")?.textContent || t("script-retry");
const focusPerson = (who) => (found.querySelector(`[data-who="${CSS.escape(who)}"]`) || finder.elements.search).focus();
function search() {
  const address = new URL(finder.action);
  for (const [name, value] of new FormData(finder)) if (value.trim()) address.searchParams.set(name, value);
  const language = new URL(location).searchParams.get("lang");
  if (language) address.searchParams.set("lang", language);
  if (address.href !== location.href) {
    history.replaceState(null, "", address);
    searching = refresh();
  }
  return searching;
}

// Loads details. A status that arrives meanwhile may be newer than theirs.
let overtaking;
function loadDetails(...request) {
  overtaking = undefined;
  return load(...request);
}
// Shows the details on a page that a link or a form has led to. Returns whether there are any.
function showDetails(page) {
  const details = page?.getElementById("details");
  if (!details) {
    dialog.close();
    warn(problemOf(page));
    return false;
  }
  dialog.lastElementChild.replaceChildren(details);
  prepare(dialog);
  if (overtaking) update(overtaking);
  if (!dialog.open) dialog.showModal();
  return true;
}
// Gives the open details the present name of their address; those of a hidden person close. Fields and focus stay.
async function renewDetails(who) {
  const isOpen = () => dialog?.open && opener === who;
  const page = isOpen() && await load(`${finder.action}/person?of=${encodeURIComponent(who)}`);
  if (!page || page.isOutage || !isOpen()) return;
  if (!page.getElementById("details")) return showDetails(page);
  for (const part of ["#called", ".identity"]) dialog.querySelector(part).replaceWith(page.querySelector(part));
  for (const called of all("[name=called]", dialog)) called.value = dialog.querySelector("#called").textContent;
}
// Shows a problem in the open details, whose fields stay for the next attempt.
function showProblem(text) {
  all(".notice, .problem", dialog).forEach((earlier) => earlier.remove());
  const problem = Object.assign(document.createElement("p"), { className: "problem", role: "alert", textContent: text });
  dialog.querySelector(".actions")?.before(problem);
}
const firstAction = () => all(".actions :is(a, button)", dialog).find((action) => action.offsetParent);

function offerSeveral() {
  if (!several) return;
  several.querySelector("button").disabled = !found.querySelector(":checked");
  several.elements.note.required = several.elements.status.value === "custom";
}

// The strip of waiting calls. A call keeps its element, and so its focus; a new call follows those of its kind, and parked calls stand first.
const callItems = new Map();
// Returns the waiting calls, oldest first. A caller who began to ring at several people at once makes one call to a group.
// Unknown callers count as one too, or a call to a queue would push the tiles out of the window.
function waitingCalls() {
  const legs = [...followed.values()].flatMap((person) => (person.waiting ?? []).map((call, place) =>
    ({ ...call, person, since: call.since || person.since, key: `${person.who} ${place} ${call.is_parked}` })));
  const waiting = [];
  for (const leg of legs.sort((one, other) => one.since - other.since)) {
    const isSame = (call) => !call.is_parked && call.caller === leg.caller && call.person !== leg.person && leg.since - call.since < 2_000;
    const group = !leg.is_parked && waiting.find(isSame);
    if (group) group.others++; else waiting.push({ ...leg, others: 0 });
  }
  return waiting;
}
function showCalls() {
  const waiting = waitingCalls();
  for (const [key, item] of callItems) {
    if (waiting.some((call) => call.key === key)) continue;
    if (item.contains(document.activeElement)) finder.elements.search.focus();
    item.remove();
    callItems.delete(key);
  }
  for (const { key, person, caller, since, is_parked, others } of waiting) {
    if (!callItems.has(key)) {
      const item = calls.querySelector("template").content.firstElementChild.cloneNode(true);
      const firstRinging = calls.querySelector("li:has([data-status=ringing])");
      callItems.set(key, calls.querySelector("ul").insertBefore(item, is_parked ? firstRinging : null));
    }
    const link = callItems.get(key).firstElementChild;
    const status = is_parked ? "parked" : "ringing";
    const name = (person.name || person.who.split("@")[0]) + (others ? ` +${others}` : "");
    link.href = `${finder.action}/person?of=${encodeURIComponent(person.who)}`;
    Object.assign(link.dataset, { at: person.who, status, began: since });
    link.querySelector("use").setAttribute("href", "#s-" + status);
    show(link.querySelector("strong"), t(is_parked ? "script-parked-at" : "script-rings-at", { name }));
    show(link.querySelector("bdi"), caller);
  }
  calls.querySelector("p").hidden = waiting.length > 0;
  showWaits();
  // A PBX picks up by extension, so with several calls the button must not promise the chosen call.
  const opened = followed.get(dialog.querySelector("#details")?.dataset.who);
  if (opened) for (const text of all("[data-several]", dialog)) text.hidden = text.dataset.several !== String(opened.waiting?.length > 1);
  // "Pick up" goes away with its call. The focus goes to "Close", because a late Enter must not start a call.
  if (dialog.open && !document.activeElement.getClientRects().length) dialog.querySelector("form[method=dialog] button").focus();
}
function showWaits() {
  for (const link of all("a", calls)) {
    const began = Number(link.dataset.began);
    const seconds = Math.max(0, Math.floor((Date.now() - began) / 1_000));
    show(link.querySelector("small"), began ? `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}` : "");
  }
}

// Returns the next tile in the direction of an arrow key. A tile straight ahead wins over a nearer tile at the side.
const ARROWS = { ArrowLeft: ["left", "top", -1], ArrowRight: ["left", "top", 1], ArrowUp: ["top", "left", -1], ArrowDown: ["top", "left", 1] };
function neighbour(tile, [along, across, sign]) {
  const from = tile.getBoundingClientRect();
  const distance = (other) => {
    const to = other.getBoundingClientRect();
    const [ahead, aside] = [(to[along] - from[along]) * sign, Math.abs(to[across] - from[across])];
    return ahead > 1 ? ahead + 2 * aside : Infinity;
  };
  const measured = all(".person", found).map((other) => [distance(other), other]).filter(([far]) => far < Infinity);
  return measured.sort(([one], [other]) => one - other)[0]?.[1];
}

// A tile may have no room for all of its text, so an attribute of the tile around `element` gets the whole text.
function offerWholeText(element, attribute) {
  const tile = element?.closest("#found .person");
  const parts = tile ? all(".name, .note, .label, .since, :is(.agent, .forwarded):not([hidden]), .department", tile) : [];
  tile?.setAttribute(attribute, parts.map((part) => part.textContent.trim()).filter(Boolean).join(" · "));
}

if (finder) {
  const words = finder.elements.search;
  found.addEventListener("pointerover", ({ target }) => offerWholeText(target, "title"));
  const offerFocused = () => offerWholeText(document.activeElement, "data-whole");
  found.addEventListener("focusin", offerFocused);
  // The focus may rest on a tile while its status changes.
  new MutationObserver(offerFocused).observe(found, { childList: true, subtree: true });
  document.addEventListener("change", offerSeveral);
  offerSeveral();
  setInterval(showWaits, 1_000);
  let typing;
  finder.addEventListener("input", () => { clearTimeout(typing); typing = setTimeout(search, 120); });
  finder.addEventListener("submit", (event) => event.preventDefault());
  words.addEventListener("keydown", async (event) => {
    // A slash begins a new search, unless it is a part of a telephone number.
    if (event.key === "/" && !/^[+0(]/.test(words.value.slice(0, words.selectionStart))) {
      event.preventDefault();
      words.select();
    }
    if (event.key === "ArrowUp" && !event.isComposing) calls.querySelector("a")?.focus();
    if (event.isComposing || !["Enter", "ArrowDown"].includes(event.key)) return;
    event.preventDefault();
    await search();
    const tiles = all(".person", found);
    tiles[0]?.focus();
    if (event.key === "Enter" && words.value.trim()) tiles[0]?.click();
  });
  document.addEventListener("keydown", (event) => {
    if (dialog.open || event.target.matches("input:not([type=checkbox]), select") || event.ctrlKey || event.metaKey || event.altKey) return;
    const isOnTile = event.target.matches("#found .person");
    if (event.key === " " && isOnTile && document.getElementById("several")?.open) {
      event.preventDefault();
      return event.target.previousElementSibling.click();
    }
    let next;
    if (["/", "Escape"].includes(event.key)) next = words;
    if (isOnTile && event.key in ARROWS) next = neighbour(event.target, ARROWS[event.key]);
    if (isOnTile && event.key === "ArrowUp") next ??= words;
    if (!next) return;
    event.preventDefault();
    next.focus();
    next.select?.();
  });
  main.addEventListener("click", async (event) => {
    const tile = event.target.closest("#found .person, #calls a");
    if (!tile || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    opener = tile.dataset.who ?? tile.dataset.at;
    if (showDetails(await loadDetails(tile.href))) firstAction()?.focus();
  });
  dialog.addEventListener("keydown", (event) => {
    // The Enter that opens the details must not start a call if it is held down.
    if (event.key === "Enter" && event.repeat) event.preventDefault();
  });
  dialog.addEventListener("submit", async (event) => {
    const form = event.target;
    if (form.method === "dialog") return;
    event.preventDefault();
    if (event.submitter?.value === "custom" && !form.elements.note.value.trim()) return form.elements.note.focus();
    // A second click would start a second call.
    if (form.dataset.isSent) return;
    form.dataset.isSent = "yes";
    const place = all("button", dialog).indexOf(event.submitter);
    const body = new URLSearchParams(new FormData(form, event.submitter));
    const page = await loadDetails(form.action, { method: "POST", body });
    delete form.dataset.isSent;
    if (!page || page.isOutage) return showProblem(page?.querySelector(".problem")?.textContent || problemOf(page));
    if (showDetails(page)) all("button", dialog)[place]?.focus();
    if (form.action.endsWith("/favourite")) refresh();
  });
  dialog.addEventListener("click", (event) => { if (event.target === dialog) dialog.close(); });
  dialog.addEventListener("close", () => {
    dialog.lastElementChild.replaceChildren();
    if (document.activeElement === document.body || dialog.contains(document.activeElement)) focusPerson(opener);
  });
  // People enter and leave the filter of a status all the time, and the directory seldom.
  setInterval(() => {
    if (!document.hidden && !dialog.open && Date.now() - refreshed > (finder.elements.status.value ? 3_000 : 60_000)) refresh();
  }, TICK);
}
