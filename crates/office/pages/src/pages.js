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

const texts = JSON.parse(document.body.dataset.texts ?? "{}");
const t = (id, values = {}) => (texts[id] ?? "").replace(/\{\$(\w+)\}/g, (_, name) => values[name]);
// The region of the browser decides the form of times, if the page has the language of that region.
const locale = navigator.languages.find((tag) => /^[a-z0-9-]+$/i.test(tag) && tag.split("-")[0] === root.lang.split("-")[0]) ?? root.lang;
const formats = {
  moment: new Intl.DateTimeFormat(locale, { dateStyle: "medium", timeStyle: "short" }),
  time: new Intl.DateTimeFormat(locale, { timeStyle: "short" }),
  day: new Intl.DateTimeFormat(locale, { day: "numeric", month: "short" }),
};
// Shows when a status ends, or else when it began.
function showSince(element) {
  const until = Number(element.dataset.until);
  // The clocks of servers differ a little, and an end at 17:30 must not become 17:29.
  const at = new Date(until ? until + 2_000 : Number(element.dataset.since));
  const isNear = at.toDateString() === new Date().toDateString() || until && until - Date.now() < 24 * 3_600_000;
  const time = (isNear ? formats.time : formats.day).format(at);
  show(element, at.getTime() ? t(until ? "script-until" : "script-since", { time }) : "");
}
setInterval(() => all("[data-since]").forEach(showSince), 600_000);

// Completes a part of the page that the server has sent.
function prepare(part) {
  for (const element of all("[data-script]", part)) { element.hidden = false; element.disabled = false; }
  for (const time of all("time", part)) time.textContent = formats.moment.format(new Date(time.dateTime));
  all("[data-since]", part).forEach(showSince);
  for (const zone of all("input[name=zone]", part)) zone.value = new Date().getTimezoneOffset();
}

// Returns another page of the site; null if there is no answer.
async function load(address, options) {
  try {
    const url = new URL(address, location);
    url.searchParams.set("lang", root.lang);
    // A redirect drops the parameter, but keeps the header.
    const answer = await fetch(url, { headers: { "accept-language": root.lang }, ...options });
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

document.addEventListener("change", ({ target }) => {
  if (target.matches("select[name=for]")) for (const field of all("[data-time]", target.form)) field.hidden = target.value !== "time";
  if (target.matches("[data-time] [name=day]")) {
    // Summer time may begin or end before that day.
    target.form.elements.zone.value = new Date(target.value ? `${target.value}T12:00` : Date.now()).getTimezoneOffset();
  }
  if (target.matches("select[data-submit]")) target.form.requestSubmit();
  if (target.matches("[data-all]")) for (const box of target.form.elements) if (box.name === "who") box.checked = target.checked;
});

// A button or a chosen option asks before a step that is hard to undo.
document.addEventListener("submit", (event) => {
  const question = event.submitter?.dataset.confirm ?? event.target.querySelector("[data-confirm]:checked")?.dataset.confirm;
  if (question && !confirm(question)) event.preventDefault();
});

// Search and filter without a new page.
const filter = document.querySelector("form[data-filter]");
const PLAIN = { ß: "ss", æ: "ae", œ: "oe", ø: "o", ł: "l", đ: "d", ı: "i", ς: "σ", "’": "'" };
const folded = (text) => text.normalize("NFKD").toLowerCase().replace(/[\u0300-\u036fßæœøłđıς’]/g, (letter) => PLAIN[letter] ?? "");
function applyFilter() {
  if (!filter) return;
  const words = folded(filter.elements.search?.value || "").split(/[\s,]+/);
  const matching = new Set();
  for (const person of all("[data-who]")) {
    const text = folded([person.dataset.who, person.dataset.number, ...all(".name, .label, .note", person).map((part) => part.textContent)].join(" "));
    const matches = words.every((word) => text.includes(word));
    person.hidden = !matches;
    if (matches && !person.closest("[data-slots]")) matching.add(person.dataset.who);
  }
  for (const group of all(".group")) group.hidden = !group.querySelector("[data-who]:not([hidden])");
  for (const count of all("[data-found]")) if (count.textContent !== String(matching.size)) count.textContent = matching.size;
  for (const nobody of all("[data-nobody]")) nobody.hidden = all(".group:not([hidden])").length > 0;
}
filter?.addEventListener("input", () => { applyFilter(); fit(); });
filter?.addEventListener("submit", (event) => event.preventDefault());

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
    const rest = texts.length > 4 ? ", " + t("script-more", { number: texts.length - 4 }) : "";
    news.textContent = texts.slice(0, 4).join(", ") + rest;
  }, 10_000);
}
for (const button of all("[data-full]")) button.addEventListener("click", () => root.requestFullscreen());
document.addEventListener("fullscreenchange", () => {
  root.classList.toggle("is-full", !!document.fullscreenElement);
  fit();
});

// Chooses the largest letters with which the people fit on the screen. On a phone the page scrolls instead.
const wall = document.querySelector(".wall");
const found = document.getElementById("found");
function fit() {
  if (wall) fitWall();
  if (found) fitColleagues();
}
// In sixteenths of a rem, so that the reader's own size of letters counts.
const [MIN_LETTERS, MAX_LETTERS] = [13, 20];
// Whole notes matter more than large letters, so the wide columns are tried first.
const COLUMNS = ["32em", "22em"];
function fitColleagues() {
  const scrolled = scrollY;
  const isPhone = innerWidth <= 640;
  found.classList.toggle("is-whole", !isPhone);
  if (isPhone) return;
  for (const column of COLUMNS) {
    found.style.setProperty("--column", column);
    for (let size = MAX_LETTERS; size >= MIN_LETTERS; size--) {
      found.style.setProperty("--letters", size / 16 + "rem");
      if (root.scrollHeight <= root.clientHeight) return;
    }
  }
  // Columns that are higher than the window would make the reader scroll down and up for each of them.
  if (found.offsetHeight > innerHeight) {
    found.classList.remove("is-whole");
    found.style.removeProperty("--letters");
  }
  // A size that was tried may have made the page shorter.
  scrollTo(scrollX, scrolled);
}
function fitWall() {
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
// An unattended board that does not fit shows its parts in turn.
let usedAt = 0;
function turnPage() {
  if (innerWidth < 640 || Date.now() - usedAt < 60_000) return;
  const hasMore = wall.getBoundingClientRect().bottom > innerHeight + 1;
  scrollTo(0, hasMore ? scrollY + innerHeight * 0.8 : 0);
}
if (wall) {
  for (const use of ["pointermove", "pointerdown", "wheel", "keydown"]) addEventListener(use, () => { usedAt = Date.now(); });
  setInterval(turnPage, 10_000);
}

// Live statuses. The first event has everybody, so the page is right after each reconnection.
function update(person) {
  for (const element of all(`[data-who="${CSS.escape(person.who)}"]`)) {
    const [label, note, name, since] = [".label", ".note", "[data-title]", "[data-since]:not(.agent *)"].map((part) => element.querySelector(part));
    const isNew = element.dataset.status !== person.status || label.textContent !== person.label;
    const hasOtherForward = (followed.get(person.who) ?? person).is_forwarded !== person.is_forwarded;
    if (isNew || hasOtherForward || note.textContent !== person.note) document.dispatchEvent(new Event("status"));
    element.dataset.status = person.status;
    element.dataset.lamp = person.lamp;
    element.querySelector("use").setAttribute("href", "#s-" + person.status);
    label.textContent = person.label;
    note.textContent = person.note;
    if (name && person.status !== "unknown") rename(element, name, person);
    if (since) { since.dataset.since = person.since; since.dataset.until = person.until ?? 0; showSince(since); }
    element.querySelector(".forwarded")?.toggleAttribute("hidden", !person.is_forwarded);
    const agent = element.querySelector(".agent");
    if (agent) {
      agent.hidden = !person.agent;
      agent.firstElementChild.textContent = person.agent ?? "";
      agent.lastElementChild.dataset.since = person.agent_since ?? 0;
      showSince(agent.lastElementChild);
    }
    element.toggleAttribute("data-waits", !!person.waiting);
    element.toggleAttribute("data-rings", !!person.waiting?.some((call) => !call.is_parked));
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
  warn(t("script-lost", { time: formats.time.format(lostAt) }));
}
// The people of the stream by their addresses, and the address of that stream.
const followed = new Map();
let followedAt;
function receive(data) {
  heard = Date.now();
  const people = JSON.parse(data);
  people.forEach(update);
  for (const person of people) followed.set(person.who, person);
  overtaking = people.find((person) => person.who === opener) || overtaking;
  applyFilter();
  if (finder) showCalls();
}
function receiveAll(data) {
  lostAt = undefined;
  root.classList.remove("is-lost");
  warn("");
  const former = new Set(followed.keys());
  const isSameQuery = followedAt === document.body.dataset.events;
  followedAt = document.body.dataset.events;
  followed.clear();
  receive(data);
  const shown = new Set(all("[data-who]:not(dialog *)").map((element) => element.dataset.who));
  const gone = [...shown].filter((who) => !followed.has(who));
  gone.forEach(renewDetails);
  // A list has changed. The stream of the page of colleagues has more people than that page shows.
  const hasMoreThan = (known) => [...followed.keys()].some((who) => !known.has(who));
  if (finder && (gone.length || isSameQuery && hasMoreThan(former))) refresh();
  if (!finder && (gone.length || hasMoreThan(shown))) reload();
}
// The server may have refused the stream because the session has ended.
function failed(isRefused) {
  lost();
  notBefore = Date.now() + 500 + Math.random() * 2_000;
  if (isRefused) reload();
}

function receiveBeat(state) {
  heard = Date.now();
  root.classList.toggle("is-lost", state === "outdated");
  warn({ outdated: t("script-outdated"), "pbx-down": t("script-pbx-down") }[state] ?? "");
}

function connect() {
  const opened = stream = new EventSource(document.body.dataset.events);
  heard = Date.now();
  opened.addEventListener("all", (event) => receiveAll(event.data));
  opened.addEventListener("some", (event) => receive(event.data));
  opened.addEventListener("beat", (event) => receiveBeat(event.data));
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
  const [people, state] = text.split("\n").filter((line) => line.startsWith("data: ")).map((line) => line.slice("data: ".length));
  if (!people) return failed(!!answer);
  receiveAll(people);
  if (state) receiveBeat(state);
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

// A refusal on an administrator's page names a setting or quotes a value. Marks that field, and calls a setting by its label.
const refusal = document.querySelector(".admin main > .problem");
if (refusal) {
  const [reason] = refusal.textContent.split(/[:;] /);
  const setting = (field) => "`" + field.name.replace(/^set\./, "") + "`";
  const fields = all("form[method=post] label > :is(input, textarea, select)");
  const isQuoted = (field) => field.value.split(/[,\n]/).some((value) => value.trim() && refusal.textContent.includes(`"${value.trim()}"`));
  const refused = fields.find((field) => reason.includes(setting(field))) ?? fields.find(isQuoted);
  refusal.id = "refusal";
  refused?.setAttribute("aria-invalid", "true");
  refused?.setAttribute("aria-describedby", refusal.id);
  for (const field of fields) {
    const label = field.parentElement.firstChild.textContent.trim();
    if (label) show(refusal, refusal.textContent.replaceAll(setting(field), `“${label}”`));
  }
}

// A chart is of a person or of a department, so choosing one clears the other.
for (const form of all("form[data-either]")) {
  form.elements.of.addEventListener("input", () => { form.elements.department.value = ""; });
  form.elements.department.addEventListener("change", () => { form.elements.of.value = ""; });
}

// A download leaves its page open and causes no event, so the page asks for its new figures. A request takes at most 5 s.
document.addEventListener("submit", async ({ target }) => {
  if (!target.matches("[data-download]")) return;
  const figures = (page) => page?.querySelector(".figures")?.textContent;
  for (const delay of [1_000, 2_000, 3_000]) {
    await new Promise((resolve) => setTimeout(resolve, delay));
    const page = await load(location.href);
    if (figures(page) && figures(page) !== figures(document)) main.replaceChildren(...page.getElementById("main").childNodes);
  }
});

// The parts of the operator's pages are loaded again while the page is visible, each after its own number of seconds.
const main = document.getElementById("main");
const picture = document.getElementById("picture");
const reloaded = all("[data-reload]").map((element) => ({ element, askedAt: performance.now(), answeredAt: performance.now() }));
// The server needs less than this for the picture, also while it waits for a lost manager.
const MAX_PICTURE_AGE = 2_000;

async function reloadPart(part) {
  const address = new URL(location);
  address.searchParams.set("part", part.element.id);
  part.askedAt = performance.now();
  part.isLoading = true;
  const answer = await fetch(address, { cache: "no-store", signal: AbortSignal.timeout(10_000) }).catch(() => null);
  const html = answer?.ok ? await answer.text().catch(() => "") : "";
  // The session has ended.
  if (answer?.redirected) return location.reload();
  part.isLoading = false;
  const fresh = new DOMParser().parseFromString(html, "text/html").getElementById(part.element.id);
  if (!fresh) return losePart(part);
  part.isLost = false;
  part.answeredAt = performance.now();
  if (!reloaded.some((other) => other.isLost)) warn("");
  if (part.element === picture) showPicture(fresh); else replacePart(part.element, fresh);
}
function losePart(part) {
  part.isLost = true;
  warn("No connection. The page may be outdated.");
  hideVerdict();
  if (part.element !== picture) return;
  // A picture that kept its last states would show a healthy cluster during an outage.
  for (const box of all("[data-state]:not([data-state=unknown])", picture)) {
    box.dataset.state = "unknown";
    box.querySelector("strong").textContent = "Unknown";
    box.querySelector("use")?.setAttribute("href", "#s-unknown");
  }
  all("[data-state] :is(small, .share)", picture).forEach((figure) => figure.remove());
}
function showPicture(fresh) {
  const states = (root) => all("[data-state]", root).map((box) => box.dataset.state).join();
  // Otherwise the verdict would say that all is well below a manager that is down, until its next turn.
  if (states(fresh) !== states(picture)) {
    hideVerdict();
    for (const other of reloaded) if (other.element !== picture) other.askedAt = -Infinity;
  }
  // Equal content stays, so that a selection and the place of a screen reader survive.
  if (fresh.innerHTML !== picture.innerHTML) picture.replaceChildren(...fresh.childNodes);
}
// The next answer brings a new verdict.
function hideVerdict() {
  document.querySelector(".verdict")?.classList.add("is-outdated");
}
function replacePart(element, fresh) {
  if (getSelection().toString()) return;
  const stops = () => all("a, button, summary, [tabindex]", element);
  const [focused, scrolled] = [stops().indexOf(document.activeElement), all(".scroll", element).map((table) => table.scrollLeft)];
  element.replaceChildren(...fresh.childNodes);
  prepare(element);
  stops()[focused]?.focus({ preventScroll: true });
  all(".scroll", element).forEach((table, place) => { table.scrollLeft = scrolled[place] ?? 0; });
}
function reloadDueParts() {
  if (document.hidden) return;
  const now = performance.now();
  for (const part of reloaded) {
    // A server that hangs causes no error.
    if (part.element === picture && now - part.answeredAt > MAX_PICTURE_AGE) losePart(part);
    if (!part.isLoading && now - part.askedAt >= part.element.dataset.reload * 1_000) reloadPart(part);
  }
}
if (reloaded.length) setInterval(reloadDueParts, 100);

// A link may bring a token in its fragment, which a browser sends to no server. The token leaves the address at once.
function useLinkedToken() {
  const token = new URLSearchParams(location.hash.slice(1)).get("token");
  if (token === null) return;
  history.replaceState(null, "", location.pathname + location.search);
  const field = document.querySelector("#by-token [name=token]");
  if (!field) return;
  field.value = token;
  field.closest("details").open = true;
  // Elsewhere the visitor must press the button. Otherwise a stranger's link could put the browser into the stranger's session.
  const isOwnMachine = ["127.0.0.1", "localhost", "[::1]"].includes(location.hostname);
  if (isOwnMachine && !session) field.form.requestSubmit(); else field.focus();
}
useLinkedToken();
addEventListener("hashchange", useLinkedToken);

// A reload must not repeat the notice about a change, nor the form that made a link or a token.
const ownAddress = new URL(location);
if (ownAddress.searchParams.has("done") || document.querySelector(".secret")) {
  ownAddress.searchParams.delete("done");
  history.replaceState(null, "", ownAddress);
}

prepare(document);
for (const button of all("[data-full]")) button.hidden = !document.fullscreenEnabled;
applyFilter();
fit();
