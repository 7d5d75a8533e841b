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

function prepare() {
  for (const element of all("[data-script]")) { element.hidden = false; element.disabled = false; }
  const format = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });
  for (const time of all("time")) time.textContent = format.format(new Date(time.dateTime));
  for (const zone of all("input[name=zone]")) zone.value = new Date().getTimezoneOffset();
  for (const link of all(".top nav a")) {
    if (link.pathname === location.pathname) link.setAttribute("aria-current", "page");
  }
}

// "Until a time" shows a field for the time.
for (const select of all("select[name=for]")) {
  const time = select.form.querySelector("[data-time]");
  select.addEventListener("change", () => { time.hidden = select.value !== "time"; });
}

// Search and filter without a new page.
const filter = document.querySelector("form[data-filter]");
function applyFilter() {
  if (!filter) return;
  const words = (filter.elements.search?.value || "").toLowerCase().split(/\s+/);
  const status = filter.elements.status?.value || "";
  const found = new Set();
  for (const person of all("[data-who]")) {
    const text = (person.dataset.who + " " + person.textContent).toLowerCase();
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
  announce.checked = localStorage.getItem("announce") === "yes";
  announce.addEventListener("change", () => localStorage.setItem("announce", announce.checked ? "yes" : "no"));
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
addEventListener("resize", fit);

// Live statuses. The first event has everybody, so the page is right after each reconnection.
function update(person) {
  const elements = all("[data-who]").filter((element) => element.dataset.who === person.who);
  for (const element of elements) {
    const isNew = element.dataset.status !== person.status || element.querySelector(".label").textContent !== person.label;
    element.dataset.status = person.status;
    element.dataset.lamp = person.lamp;
    element.querySelector("use").setAttribute("href", "#s-" + person.status);
    element.querySelector(".label").textContent = person.label;
    element.querySelector(".note").textContent = person.note;
    if (isNew && announce?.checked && !element.hidden) changes.set(person.who, `${person.who.split("@")[0]}: ${person.label}`);
  }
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

let stream, heard, since, retry;
function lost() {
  since ||= new Date();
  root.classList.add("is-lost");
  warn("No connection. This is the state of " + since.toLocaleTimeString([], { timeStyle: "short" }) + ".");
}
function connect() {
  stream?.close();
  clearTimeout(retry);
  stream = new EventSource(document.body.dataset.events);
  heard = Date.now();
  const receive = (event) => {
    heard = Date.now();
    const people = JSON.parse(event.data);
    people.forEach(update);
    applyFilter();
    return people;
  };
  stream.addEventListener("all", (event) => {
    since = undefined;
    root.classList.remove("is-lost");
    warn("");
    const people = new Set(receive(event).map((person) => person.who));
    const shown = new Set(all("[data-who]").map((element) => element.dataset.who));
    // A list has changed.
    if (people.size !== shown.size || [...people].some((who) => !shown.has(who))) reload();
  });
  stream.addEventListener("some", receive);
  stream.addEventListener("beat", (event) => {
    heard = Date.now();
    const isOutdated = event.data === "outdated";
    root.classList.toggle("is-lost", isOutdated);
    warn(isOutdated ? "The presence servers do not answer. The page may be outdated." : "");
  });
  stream.addEventListener("error", () => {
    lost();
    // The browser repeats a lost connection by itself, but not one that the server refused.
    if (stream.readyState === EventSource.CLOSED) retry = setTimeout(() => { reload(); connect(); }, 2_000 + Math.random() * 3_000);
  });
}
if (document.body.dataset.events) {
  connect();
  setInterval(() => {
    if (stream.readyState === EventSource.CLOSED || Date.now() - heard < 50_000) return;
    lost();
    connect();
  }, 10_000);
}

// The state of the cluster is loaded again while the page is visible and not in use.
const main = document.getElementById("main");
if (main.dataset.reload) {
  setInterval(async () => {
    if (document.hidden || getSelection().toString()) return;
    const answer = await fetch(location.href).catch(() => null);
    if (!answer?.ok) return warn("No connection. The page may be outdated.");
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    warn("");
    main.replaceChildren(...page.getElementById("main").childNodes);
  }, main.dataset.reload * 1000);
}

prepare();
applyFilter();
fit();
