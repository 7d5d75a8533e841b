// What changes live on the web pages, and small comforts. Every page works without this file, except for live changes.
"use strict";

const all = (selector, root = document) => [...root.querySelectorAll(selector)];
const show = (element, text) => { element.hidden = !text; if (element.textContent !== text) element.textContent = text; };
const root = document.documentElement;
const connection = document.getElementById("connection");
function warn(text) {
  const wasHidden = connection.hidden;
  show(connection, text);
  if (wasHidden !== connection.hidden) fit();
}

// A browser may refuse its storage.
function stored(name, value) {
  try {
    if (value === undefined) return localStorage.getItem(name);
    if (value === null) localStorage.removeItem(name); else localStorage.setItem(name, value);
  } catch { /* The page works without it. */ }
  return null;
}

// A page belongs to the session in which it was loaded. Tabs learn from each other of a log-out, and of the next person's log-in.
const session = document.body.dataset.session;
const SESSION = "session " + new URL(".", document.currentScript.src).pathname;
const isOtherSession = (name) => !!session && (name ?? session) !== session;
if (session !== undefined) stored(SESSION, session);
addEventListener("storage", ({ key, newValue }) => { if (key === SESSION && isOtherSession(newValue)) location.reload(); });

const formats = {
  moment: new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" }),
  time: new Intl.DateTimeFormat(undefined, { timeStyle: "short" }),
  day: new Intl.DateTimeFormat(undefined, { day: "numeric", month: "short" }),
};
function showSince(element) {
  const at = new Date(Number(element.dataset.since));
  const format = at.toDateString() === new Date().toDateString() ? formats.time : formats.day;
  show(element, at.getTime() ? "since " + format.format(at) : "");
}
setInterval(() => all("[data-since]").forEach(showSince), 600_000);

// Completes a part of the page that the server has sent.
function prepare(part) {
  for (const element of all("[data-script]", part)) { element.hidden = false; element.disabled = false; }
  for (const time of all("time", part)) time.textContent = formats.moment.format(new Date(time.dateTime));
  all("[data-since]", part).forEach(showSince);
  for (const zone of all("input[name=zone]", part)) zone.value = new Date().getTimezoneOffset();
  for (const zone of all(".mine input[name=time_zone]", part)) zone.value ||= formats.time.resolvedOptions().timeZone;
}

// Returns another page of the site; null if there is no answer.
async function load(address, options) {
  try {
    const answer = await fetch(address, options);
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    if (answer.redirected && new URL(answer.url).pathname.endsWith("/login") || isOtherSession(page.body.dataset.session)) {
      location.reload();
      return null;
    }
    return Object.assign(page, { isOutage: answer.status >= 500 });
  } catch {
    return null;
  }
}

// "Until a time" shows a field for the time.
document.addEventListener("change", ({ target }) => {
  if (target.matches("select[name=for]")) target.form.querySelector("[data-time]").hidden = target.value !== "time";
});

// Search and filter without a new page.
const filter = document.querySelector("form[data-filter]");
const PLAIN = { ß: "ss", æ: "ae", œ: "oe", ø: "o", ł: "l", đ: "d", ı: "i", ς: "σ", "’": "'" };
const folded = (text) => text.normalize("NFKD").toLowerCase().replace(/[\u0300-\u036fßæœøłđıς’]/g, (letter) => PLAIN[letter] ?? "");
function applyFilter() {
  if (!filter) return;
  const words = folded(filter.elements.search?.value || "").split(/[\s,]+/);
  const status = filter.elements.status?.value || "";
  const found = new Set();
  for (const person of all("[data-who]")) {
    const text = folded([person.dataset.who, person.dataset.number, person.textContent].join(" "));
    const matches = words.every((word) => text.includes(word)) && (!status || person.dataset.status === status);
    person.hidden = !matches;
    const box = person.querySelector("input[type=checkbox]");
    if (box && !matches) box.checked = false;
    if (matches) found.add(person.dataset.who);
  }
  for (const group of all(".group")) group.hidden = !group.querySelector("[data-who]:not([hidden])");
  for (const count of all("[data-found]")) if (count.textContent !== String(found.size)) count.textContent = found.size;
  for (const nobody of all("[data-nobody]")) nobody.hidden = found.size > 0;
}
if (filter) {
  filter.addEventListener("input", (event) => { if (event.target.name !== "of") { applyFilter(); fit(); } });
  filter.addEventListener("submit", (event) => {
    const people = filter.elements.of;
    if (people.type === "hidden" || people.value === people.defaultValue) event.preventDefault();
  });
}
// After a change the same filter applies.
for (const kept of all("input[name=only]")) {
  kept.form.addEventListener("submit", () => {
    kept.value = filter.elements.status.value;
    kept.form.elements.search.value = filter.elements.search.value;
  });
}
for (const box of all("[data-all]")) {
  box.addEventListener("change", () => {
    for (const one of all("[data-who]:not([hidden]) input[name=who]")) one.checked = box.checked;
  });
}

// Changes are read aloud only on request, a few at a time.
const news = document.getElementById("news");
const announce = document.querySelector("[data-announce]");
const changes = new Map();
if (announce) {
  announce.checked = stored("announce") === "yes";
  announce.addEventListener("change", () => stored("announce", announce.checked ? "yes" : "no"));
  setInterval(() => {
    if (!changes.size) return;
    const texts = [...changes.values()];
    changes.clear();
    const rest = texts.length > 4 ? `, and ${texts.length - 4} more` : "";
    news.textContent = texts.slice(0, 4).join(", ") + rest;
  }, 10_000);
}
for (const button of all("[data-full]")) button.addEventListener("click", () => root.requestFullscreen());
document.addEventListener("fullscreenchange", () => {
  root.classList.toggle("is-full", !!document.fullscreenElement);
  fit();
});

// The largest letters with which the board fits on the screen. On a phone the page scrolls instead.
const wall = document.querySelector(".wall");
function fit() {
  if (!wall) return;
  wall.style.removeProperty("--letters");
  widenColumns();
  if (innerWidth < 640) return;
  const room = innerHeight - wall.getBoundingClientRect().top - scrollY - 12;
  let [small, large] = [14, 96];
  while (large - small > 1) {
    const size = (small + large) / 2;
    wall.style.setProperty("--letters", size + "px");
    if (wall.offsetHeight <= room) small = size; else large = size;
  }
  wall.style.setProperty("--letters", small + "px");
}
// Makes the columns so wide that nine of ten names need one line, and that no word of a name is cut.
const ruler = document.createElement("canvas").getContext("2d");
function widenColumns() {
  const names = [...wall.querySelectorAll(".name")];
  if (!names.length) return;
  ruler.font = `700 100px ${getComputedStyle(names[0]).fontFamily}`;
  const widths = (texts) => texts.map((text) => ruler.measureText(text).width / 100).sort((one, other) => one - other);
  const texts = names.map((name) => name.textContent);
  const whole = wall.matches(".many") ? widths(texts)[Math.floor(texts.length * 0.9)] : 0;
  const word = widths(texts.flatMap((text) => text.split(/[\s-]/))).pop();
  const lampAndPadding = 3.4;
  wall.style.setProperty("--column", Math.min(Math.max(whole, word) + lampAndPadding, 16) + "em");
}
addEventListener("resize", fit);

// Live statuses. The first event has everybody, so the page is right after each reconnection.
function update(person) {
  for (const element of all(`[data-who="${CSS.escape(person.who)}"]`)) {
    const [label, note, name, since] = [".label", ".note", "[data-title]", "[data-since]"].map((part) => element.querySelector(part));
    const isNew = element.dataset.status !== person.status || label.textContent !== person.label;
    if (isNew || note.textContent !== person.note) renewChoice();
    element.dataset.status = person.status;
    element.dataset.lamp = person.lamp;
    element.querySelector("use").setAttribute("href", "#s-" + person.status);
    label.textContent = person.label;
    note.textContent = person.note;
    if (name && person.status !== "unknown") rename(element, name, person);
    if (since) { since.dataset.since = person.since; showSince(since); }
    const called = person.name || person.who.split("@")[0];
    if (isNew && announce?.checked && !element.hidden) changes.set(person.who, `${called}: ${person.label}`);
  }
}

// Another name may mean that the person was erased, or that the address has another user.
function rename(element, title, person) {
  const name = person.name || "";
  const hasChanged = (element.dataset.name ?? name) !== name;
  element.dataset.name = name;
  if (name || hasChanged) title.textContent = name || person.who.split("@")[0];
  if (!hasChanged) return;
  renewDetails(person.who);
  clearTimeout(renaming);
  renaming = setTimeout(finder ? refresh : reload, 200);
}
let renaming;

// "My status" follows a status that was chosen elsewhere, unless the visitor is using the form.
async function renewChoice() {
  const parts = ".mine :is([aria-labelledby=now], [aria-labelledby=set])";
  const form = document.querySelector(".mine [aria-labelledby=set] form");
  if (!form) return;
  const fresh = all(parts, await load(form.dataset.page) || document.createElement("div"));
  const isInUse = form.contains(document.activeElement) || form.elements.note.value !== form.elements.note.defaultValue;
  const was = fresh[1]?.querySelector("[name=was]");
  if (isInUse || !was || was.value === form.elements.was.value) return;
  all(parts).forEach((part, place) => { part.replaceWith(fresh[place]); prepare(fresh[place]); });
}

// Loads the page again if the server answers, at most once a minute; at once if the session has ended.
async function reload() {
  const answer = await fetch(location.href, { redirect: "manual" }).catch(() => null);
  if (!answer || answer.status >= 500) return;
  const last = Number(sessionStorage.getItem("reloaded") || 0);
  if (Date.now() - last < 60_000 && answer.type !== "opaqueredirect") return;
  sessionStorage.setItem("reloaded", Date.now());
  location.reload();
}

// Over HTTP/1.1 a browser has six connections to a host, for all its tabs. So a hidden tab holds no stream, and of the visible tabs only
// those with one of a few leases in the storage do; the others poll. Web Locks would need a secure context.
const LEASES = ["stream-1", "stream-2", "stream-3"];
const [TICK, LEASE_TIME, SILENCE, KEEP_SESSION] = [2_000, 7_000, 50_000, 600_000];
const tab = String(Math.random());
let stream, heard = 0, lostAt, notBefore = 0, polling;

function leases() {
  return LEASES.map((name) => {
    const [holder, renewed] = (stored(name) || "").split(" ");
    return { name, isOwn: holder === tab, isFree: !(Math.abs(Date.now() - renewed) < LEASE_TIME) };
  });
}
// Of two tabs that take the same lease at once, one notices at its next tick that the lease is lost.
function takeLease() {
  const present = leases();
  const lease = present.find((lease) => lease.isOwn) || present.find((lease) => lease.isFree);
  if (lease) stored(lease.name, `${tab} ${Date.now()}`);
  return !!lease;
}
function release() {
  stream?.close();
  polling?.abort();
  stream = polling = undefined;
  for (const lease of leases()) if (lease.isOwn) stored(lease.name, null);
}

function lost() {
  lostAt ||= new Date();
  root.classList.add("is-lost");
  warn("No connection. This is the state of " + formats.time.format(lostAt) + ".");
}
function receive(data) {
  heard = Date.now();
  const people = JSON.parse(data);
  people.forEach(update);
  overtaking = people.find((person) => person.who === opener) || overtaking;
  applyFilter();
  return people;
}
function receiveAll(data) {
  lostAt = undefined;
  root.classList.remove("is-lost");
  warn("");
  const people = new Set(receive(data).map((person) => person.who));
  const shown = new Set(all("[data-who]:not(dialog *)").map((element) => element.dataset.who));
  for (const who of shown) if (!people.has(who)) renewDetails(who);
  // A list has changed.
  if (people.size !== shown.size || [...people].some((who) => !shown.has(who))) {
    if (finder) refresh(); else reload();
  }
}
// The server may have refused the stream because the session has ended.
function failed(isRefused) {
  lost();
  notBefore = Date.now() + 500 + Math.random() * 2_000;
  if (isRefused) reload();
}

function connect() {
  const opened = stream = new EventSource(document.body.dataset.events);
  heard = Date.now();
  opened.addEventListener("all", (event) => receiveAll(event.data));
  opened.addEventListener("some", (event) => receive(event.data));
  opened.addEventListener("beat", (event) => {
    heard = Date.now();
    const isOutdated = event.data === "outdated";
    root.classList.toggle("is-lost", isOutdated);
    warn(isOutdated ? "The presence servers do not answer. The page may be outdated." : "");
  });
  opened.addEventListener("error", () => {
    // The browser repeats a lost connection by itself, but not one that the server refused.
    if (opened.readyState !== EventSource.CLOSED) return lost();
    release();
    failed(true);
  });
}
async function poll() {
  const own = polling = new AbortController();
  const timer = setTimeout(() => own.abort(), 10_000);
  const address = new URL(document.body.dataset.events, location);
  address.searchParams.set("once", "yes");
  const answer = await fetch(address, { signal: own.signal }).catch(() => null);
  const text = answer?.ok ? await answer.text().catch(() => "") : "";
  clearTimeout(timer);
  if (polling !== own) return;
  polling = undefined;
  const data = text.split("\n").find((line) => line.startsWith("data: "));
  if (data) receiveAll(data.slice("data: ".length)); else failed(!!answer);
}
function tick() {
  if (!document.body.dataset.events || Date.now() < notBefore) return;
  if (stream && Date.now() - heard > SILENCE) { lost(); release(); }
  if (!document.hidden && takeLease()) {
    if (!stream) { polling?.abort(); polling = undefined; connect(); }
    return;
  }
  if (stream) release();
  // A request of a hidden tab only renews the session.
  if (!polling && (!document.hidden || Date.now() - heard > KEEP_SESSION)) poll();
}
if (document.body.dataset.events) {
  heard = Date.now();
  setInterval(tick, TICK);
  document.addEventListener("visibilitychange", tick);
  addEventListener("pagehide", release);
  addEventListener("pageshow", tick);
}

// The reception: the server searches while the visitor types, and the details of a person open in a dialog.
const finder = document.querySelector("form.finder");
const found = document.getElementById("found");
const dialog = document.querySelector(".reception dialog");
let searches = 0, searching = Promise.resolve(), refreshed = Date.now(), opener;

// Replaces the people by those whom the address of the page selects. The focus stays on its person.
async function refresh() {
  const own = ++searches;
  refreshed = Date.now();
  const page = await load(location.href);
  if (own !== searches) return;
  const fresh = page?.getElementById("found");
  if (!fresh) return warn(problemOf(page));
  show(document.getElementById("count"), page.getElementById("count").textContent);
  const outline = (part) => all("h2, a, .empty", part).map((element) => element.getAttribute("href") || element.textContent).join();
  if (outline(fresh) === outline(found) && page.body.dataset.events === document.body.dataset.events) return;
  const focused = found.contains(document.activeElement) && document.activeElement.dataset.who;
  found.replaceChildren(...fresh.childNodes);
  prepare(found);
  if (focused) focusPerson(focused);
  document.body.dataset.events = page.body.dataset.events;
  release();
  tick();
}
const problemOf = (page) => page?.querySelector("main p")?.textContent || "No connection. Try again.";
const focusPerson = (who) => (found.querySelector(`[data-who="${CSS.escape(who)}"]`) || finder.elements.search).focus();
function search() {
  const address = new URL(finder.action);
  for (const [name, value] of new FormData(finder)) if (value.trim()) address.searchParams.set(name, value);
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
// Gives the open details the present name of their address; those of an erased person close. Fields and focus stay.
async function renewDetails(who) {
  const isOpen = () => dialog?.open && opener === who;
  const page = isOpen() && await load(`${finder.action}/person?of=${encodeURIComponent(who)}`);
  if (!page || page.isOutage || !isOpen()) return;
  if (!page.getElementById("details")) return showDetails(page);
  for (const part of ["#called", ".identity"]) dialog.querySelector(part).replaceWith(page.querySelector(part));
  for (const called of all("[name=called]", dialog)) called.value = page.querySelector("[name=called]").value;
}
// Shows a problem in the open details, whose fields stay for the next attempt.
function showProblem(text) {
  all(".notice, .problem", dialog).forEach((earlier) => earlier.remove());
  const problem = Object.assign(document.createElement("p"), { className: "problem", role: "alert", textContent: text });
  dialog.querySelector(".actions")?.before(problem);
}
// "Pick up" is also offered during do not disturb, when nothing may ring.
const firstAction = () =>
  all(".actions :is(a, button)", dialog).find((action) => action.offsetParent && !action.closest("[data-status=donotdisturb] .pickup"));

// Returns the nearest tile in the next row above or below.
function neighbour(tile, sign) {
  const from = tile.getBoundingClientRect();
  const distance = (other) => {
    const to = other.getBoundingClientRect();
    const down = (to.top - from.top) * sign;
    return down > 1 ? down * 1e4 + Math.abs(to.left - from.left) : Infinity;
  };
  const measured = all(".person", found).map((other) => [distance(other), other]).filter(([far]) => far < Infinity);
  return measured.sort(([one], [other]) => one - other)[0]?.[1];
}

if (finder) {
  const words = finder.elements.search;
  let typing;
  finder.addEventListener("input", () => { clearTimeout(typing); typing = setTimeout(search, 120); });
  finder.addEventListener("submit", (event) => event.preventDefault());
  words.addEventListener("keydown", async (event) => {
    if (event.isComposing || !["Enter", "ArrowDown"].includes(event.key)) return;
    event.preventDefault();
    await search();
    const tiles = all(".person", found);
    tiles[0]?.focus();
    if (event.key === "Enter" && tiles.length === 1) tiles[0].click();
  });
  document.addEventListener("keydown", (event) => {
    if (dialog.open || event.target.matches("input[type=search], select") || event.ctrlKey || event.metaKey || event.altKey) return;
    const tiles = all(".person", found);
    const place = tiles.indexOf(event.target);
    const moves = place < 0 ? {} : {
      ArrowLeft: () => tiles[place - 1],
      ArrowRight: () => tiles[place + 1],
      ArrowUp: () => neighbour(event.target, -1) || words,
      ArrowDown: () => neighbour(event.target, 1),
      Escape: () => words,
    };
    const next = event.key === "/" ? words : moves[event.key]?.();
    if (!next) return;
    event.preventDefault();
    next.focus();
    next.select?.();
  });
  found.addEventListener("click", async (event) => {
    const tile = event.target.closest(".person");
    if (!tile || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    opener = tile.dataset.who;
    if (showDetails(await loadDetails(tile.href))) firstAction().focus();
  });
  dialog.addEventListener("submit", async (event) => {
    const form = event.target;
    if (form.method === "dialog") return;
    event.preventDefault();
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
    if (!document.hidden && !dialog.open && Date.now() - refreshed > (finder.elements.status.value ? 3_000 : 300_000)) refresh();
  }, TICK);
}

// A chart is of a person or of a department, so choosing one clears the other.
for (const form of all("form[data-either]")) {
  form.elements.of.addEventListener("input", () => { form.elements.department.value = ""; });
  form.elements.department.addEventListener("change", () => { form.elements.of.value = ""; });
}

// The state of the cluster is loaded again while the page is visible and not in use.
const main = document.getElementById("main");
if (main.dataset.reload) {
  setInterval(async () => {
    if (document.hidden || getSelection().toString()) return;
    const answer = await fetch(location.href).catch(() => null);
    if (!answer?.ok) return warn("No connection. The page may be outdated.");
    // The session has ended.
    if (answer.redirected) return location.reload();
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    warn("");
    const stops = () => all("a, button, summary, [tabindex]", main);
    const [focused, scrolled] = [stops().indexOf(document.activeElement), all(".scroll", main).map((part) => part.scrollLeft)];
    main.replaceChildren(...page.getElementById("main").childNodes);
    prepare(main);
    stops()[focused]?.focus({ preventScroll: true });
    all(".scroll", main).forEach((part, place) => { part.scrollLeft = scrolled[place] ?? 0; });
  }, main.dataset.reload * 1000);
}

prepare(document);
applyFilter();
fit();
