
// "My status". The sentence about calls follows the status and the clock. The form follows a status that was chosen elsewhere, unless
// the visitor is using the form.
const statusForm = () => document.querySelector(".mine form[data-page]");
let statusRenewals = 0;
async function renewMyStatus() {
  if (document.hidden) return;
  const own = ++statusRenewals;
  const page = await load(statusForm().dataset.page);
  if (own !== statusRenewals) return;
  const sentence = document.getElementById("next-call");
  show(sentence, page?.getElementById("next-call")?.textContent ?? sentence.dataset.unknown);
  const form = statusForm();
  const fresh = page?.querySelector("form[data-page]");
  const isInUse = form.contains(document.activeElement) || form.elements.note.value !== form.elements.note.defaultValue;
  const isSame = (name) => fresh.elements[name].value === form.elements[name].value;
  if (!fresh || isInUse || ["was", "status"].every(isSame)) return;
  form.replaceWith(fresh);
  prepare(fresh);
}
if (statusForm()) {
  document.addEventListener("status", renewMyStatus);
  document.addEventListener("visibilitychange", renewMyStatus);
  // Hours begin and end at full minutes, and a new target causes no event. The random part spreads the requests of many browsers.
  const eachMinute = () => setTimeout(() => {
    renewMyStatus();
    eachMinute();
  }, 61_000 - Date.now() % 60_000 + Math.random() * 15_000);
  eachMinute();
  // Each form loads the page again, which would drop what was typed into the others. So these are saved first.
  const savedForms = new WeakSet();
  const isEdited = (field) => field.hasAttribute("aria-invalid") || field.value !== field.defaultValue || field.checked !== field.defaultChecked;
  main.addEventListener("submit", async (event) => {
    const fields = [...all(".my-calls input"), statusForm().elements.note];
    const other = fields.find((field) => field.form !== event.target && !savedForms.has(field.form) && isEdited(field))?.form;
    if (!other) return;
    event.preventDefault();
    const body = new URLSearchParams(new FormData(other));
    const answer = await fetch(other.getAttribute("action"), { method: "POST", body, redirect: "manual" }).catch(() => undefined);
    // Only a form that is saved redirects. Any other form is sent again, so that the page shows the reason.
    if (answer?.type !== "opaqueredirect") return other.submit();
    savedForms.add(other);
    event.target.requestSubmit(event.submitter);
  });
  // A click on a status saves at once, so the button is only needed for a note or an end.
  main.addEventListener("input", ({ target }) => target.form?.classList.add("is-edited"));
  // A custom status needs a text, so the browser asks for the text before it sends the form.
  document.addEventListener("click", ({ target }) => {
    const button = target.closest("form[data-page] button");
    if (button) button.form.elements.note.required = (button.value || button.form.elements.status.value) === "custom";
  });
}

// The grid of a week. The fields have the hours; the bars show them, and dragging over the bars writes into the fields.
function prepareWeek(grid) {
  const DAY = 1440;
  const STEP = 30;
  const fields = all(".day input", grid);
  const bars = all(".day .hours", grid);
  const clock = (minute) => [Math.floor(minute / 60), minute % 60].map((part) => String(part).padStart(2, "0")).join(":");

  // Returns a flag for each minute of the week. Hours over midnight continue on the next day.
  function read() {
    const minutes = new Uint8Array(7 * DAY);
    fields.forEach((field, day) => {
      for (const range of field.value.matchAll(/(\d\d?)(?:[:.](\d\d))?\s*[-–]\s*(\d\d?)(?:[:.](\d\d))?\s*(?=[,;]|$)/g)) {
        const from = range[1] * 60 + Number(range[2] ?? 0);
        const to = range[3] * 60 + Number(range[4] ?? 0);
        if (from > DAY || to > DAY) continue;
        for (let minute = from; minute < (to < from ? to + DAY : to); minute++) minutes[(day * DAY + minute) % minutes.length] = 1;
      }
    });
    return minutes;
  }
  function rangesOf(minutes, day) {
    const flags = minutes.subarray(day * DAY, (day + 1) * DAY).join("");
    return [...flags.matchAll(/1+/g)].map((run) => [run.index, run.index + run[0].length]);
  }
  function draw() {
    const minutes = read();
    bars.forEach((bar, day) => bar.replaceChildren(...rangesOf(minutes, day).map(([from, to]) => {
      const part = document.createElement("i");
      part.style.left = from / DAY * 100 + "%";
      part.style.width = (to - from) / DAY * 100 + "%";
      return part;
    })));
  }
  function write(texts) {
    fields.forEach((field, day) => { field.value = texts[day]; });
    draw();
  }
  function cellAt({ clientX, clientY }) {
    const { left, width } = bars[0].getBoundingClientRect();
    const minute = Math.floor((clientX - left) / width * DAY / STEP) * STEP;
    const day = bars.findLastIndex((bar) => bar.getBoundingClientRect().top <= clientY);
    return { day: Math.max(day, 0), minute: Math.min(Math.max(minute, 0), DAY - STEP) };
  }

  // A drag fills its rectangle, or clears it if the drag begins in filled hours.
  let drag;
  function paint(event) {
    if (!drag) return;
    const { start, before, texts } = drag;
    const end = cellAt(event);
    const minutes = before.slice();
    const flag = 1 - before[start.day * DAY + start.minute];
    for (let day = Math.min(start.day, end.day); day <= Math.max(start.day, end.day); day++) {
      minutes.fill(flag, day * DAY + Math.min(start.minute, end.minute), day * DAY + Math.max(start.minute, end.minute) + STEP);
    }
    const textOf = (week, day) => rangesOf(week, day).map((range) => range.map(clock).join("-")).join(", ");
    // A text that only the server understands, such as "8am-5pm", has no bar and stays.
    write(texts.map((text, day) => textOf(minutes, day) || (textOf(before, day) ? "" : text)));
  }
  for (const bar of bars) {
    bar.addEventListener("pointerdown", (event) => {
      if (event.button) return;
      bar.setPointerCapture(event.pointerId);
      drag = { start: cellAt(event), before: read(), texts: fields.map((field) => field.value) };
    });
    bar.addEventListener("pointermove", paint);
    bar.addEventListener("pointerup", (event) => { paint(event); drag = undefined; });
    // The finger scrolls the page.
    bar.addEventListener("pointercancel", () => { if (drag) write(drag.texts); drag = undefined; });
  }
  const copy = grid.querySelector("[data-weekdays]");
  copy.addEventListener("click", () => write(fields.map((field, day) => (day < 5 ? fields[0] : field).value)));
  grid.addEventListener("input", draw);
  draw();
}
all(".week-grid").forEach(prepareWeek);

// Hours without a time zone get that of the browser.
for (const zone of all(".mine input[name=time_zone]")) {
  zone.placeholder = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  zone.form.addEventListener("formdata", ({ formData }) => {
    const hasHours = all(".week-grid input:not([type=hidden]), [name='do_not_disturb.except']").some((field) => field.value);
    if (hasHours) formData.set("time_zone", zone.value || zone.placeholder);
  });
}
