//! Drives headless Chromium through the DevTools protocol, as a person uses it: by the roles and names that a screen reader
//! reads, with the mouse and the keyboard.
//!
//! The messages pass through a pipe, so the browser ends with the test even if that is killed. Every wait is for an event.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};
use std::{env, thread};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The names under which the browser is searched in PATH.
const PROGRAMS: [&str; 4] = ["chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];
/// The longest time for an event on a busy machine; after it a test fails.
const MAX_WAIT: Duration = Duration::from_secs(40);
/// How often a request is repeated after 503.
const MAX_REPEATS: usize = 10;
/// The widths of the window for which `look_at` checks a page: a screen and a telephone.
const WIDTHS: [(u32, u32); 2] = [(1200, 900), (390, 844)];
/// A folder for pictures of all pages. They are only taken if this variable is set.
const PICTURES: &str = "PICTURES";

pub struct Browser {
    process: Child,
    commands: Option<ChildStdin>,
    messages: Receiver<Value>,
    session: String,
    commands_sent: u64,
    pages_loaded: u64,
    /// Errors in the console, and violations of the Content-Security-Policy.
    errors: Vec<String>,
    /// What `look_at` found.
    flaws: Vec<String>,
    /// The region of the page in which the next control is searched.
    region: Option<String>,
    site: String,
    _profile: TempDir,
}

/// Returns the file of a browser, or reports the skip.
pub fn program() -> Option<PathBuf> {
    let folders: Vec<_> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
    let mut files = PROGRAMS.iter().flat_map(|name| folders.iter().map(move |folder| folder.join(name)));
    let found = files.find(|file| file.is_file());
    if found.is_none() {
        test_inputs::skip(&format!("no browser in PATH; install one of {}", PROGRAMS.join(", ")));
    }
    found
}

impl Browser {
    pub fn start(program: PathBuf, site: &str) -> Browser {
        let profile = tempfile::tempdir().expect("a folder");
        // The browser reads commands from descriptor 3 and writes to descriptor 4.
        let mut command = Command::new("sh");
        command.args(["-c", "exec \"$@\" 3<&0 4>&1 </dev/null >/dev/null 2>&1", "sh"]).arg(program);
        command.args([
            "--headless=new",
            "--remote-debugging-pipe",
            "--no-first-run",
            "--disable-gpu",
            "--hide-scrollbars",
        ]);
        // Containers have no user namespaces and little shared memory. The browser opens only pages of the test.
        command.args([
            "--no-sandbox",
            "--disable-dev-shm-usage",
            "--disable-background-networking",
            "--lang=en-GB",
        ]);
        // Without these flags half of the browser's time goes into pages and processes that no test uses.
        command.args([
            "--no-startup-window",
            "--disable-extensions",
            "--disable-component-update",
            "--disable-component-extensions-with-background-pages",
            "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,SpareRendererForSitePerProcess,BackForwardCache,RenderDocument",
        ]);
        command.arg(format!("--user-data-dir={}", profile.path().display()));
        command.env("HOME", profile.path());
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a shell");
        let (received, messages) = channel();
        let output = BufReader::new(process.stdout.take().expect("stdout is piped"));
        thread::spawn(move || {
            let texts = output.split(0).map_while(Result::ok);
            let _ = texts
                .filter_map(|text| serde_json::from_slice(&text).ok())
                .try_for_each(|one| received.send(one));
        });
        let mut browser = Browser {
            commands: process.stdin.take(),
            process,
            messages,
            session: String::new(),
            commands_sent: 0,
            pages_loaded: 0,
            errors: Vec::new(),
            flaws: Vec::new(),
            region: None,
            site: site.to_owned(),
            _profile: profile,
        };
        let page = browser.call("Target.createTarget", json!({ "url": "about:blank" }));
        let attached = json!({ "targetId": page["targetId"], "flatten": true });
        browser.session = text(&browser.call("Target.attachToTarget", attached)["sessionId"]);
        for domain in ["Page", "Runtime", "Log", "Network", "DOM", "Audits", "Accessibility"] {
            browser.call(&format!("{domain}.enable"), json!({}));
        }
        browser.resize(WIDTHS[0]);
        browser
    }

    // --- pages ---

    /// Opens a page of the site, and waits until it is loaded.
    pub fn open(&mut self, path: &str) {
        self.open_url(&format!("{}{path}", self.site));
    }

    /// Leaves the page first: a request that the page has begun would be sent without the cookie, and refused.
    pub fn forget_cookies(&mut self) {
        self.open_url("about:blank");
        self.call("Network.clearBrowserCookies", json!({}));
    }

    pub fn open_url(&mut self, url: &str) {
        self.loading(|browser| {
            let answer = browser.call("Page.navigate", json!({ "url": url }));
            assert_eq!(answer["errorText"], Value::Null, "{url}");
        });
    }

    /// Clicks a control that leads to another page, and waits until that is loaded.
    pub fn follow(&mut self, role: &str, name: &str) {
        self.loading(|browser| browser.click(role, name));
    }

    /// Does something that loads a page, and waits for it. Reloads after 503 or 504, as such a page advises; a busy machine causes both.
    pub fn loading(&mut self, act: impl FnOnce(&mut Browser)) {
        let is_outage = |error: &String| {
            (error.contains("status of 503") || error.contains("status of 504"))
                && !error.contains("/events?")
        };
        let earlier = self.errors.len();
        self.load_once(act);
        for _ in 0..MAX_REPEATS {
            let Some(place) = self.errors.iter().skip(earlier).position(is_outage) else { return };
            self.errors.remove(earlier + place);
            self.load_once(|browser| {
                browser.call("Page.reload", json!({}));
            });
        }
    }

    /// The same without a reload, for a form that cannot be repeated.
    pub fn load_once(&mut self, act: impl FnOnce(&mut Browser)) {
        let (before, deadline) = (self.pages_loaded, Instant::now() + MAX_WAIT);
        act(self);
        while self.pages_loaded == before {
            let message = self.receive("a page to load", deadline);
            self.record(&message);
        }
    }

    /// Returns the path of the page with its query.
    pub fn path(&mut self) -> String {
        text(&self.evaluate("location.pathname + location.search"))
    }

    /// Returns the text that the page shows.
    pub fn text(&mut self) -> String {
        text(&self.evaluate("document.body.innerText"))
    }

    /// Asserts that the page shows these texts.
    #[track_caller]
    pub fn shows(&mut self, texts: &[&str]) {
        let shown = self.text();
        for text in texts {
            assert!(shown.contains(text), "{text:?} is missing on {}:\n{shown}", self.path());
        }
    }

    /// Waits until the page shows a text, without loading it again.
    #[track_caller]
    pub fn waits_for(&mut self, text: &str) {
        self.waits_until(&format!("document.body?.innerText.includes({})", json!(text)));
    }

    /// Waits until an expression holds. It is evaluated after each change of the document.
    ///
    /// An expression that throws does not hold. Otherwise a missing element would end the wait, and pass for a success.
    #[track_caller]
    pub fn waits_until(&mut self, expression: &str) {
        let promise = format!(
            "new Promise((done) => {{
               const holds = () => {{ try {{ return {expression}; }} catch {{ return false; }} }};
               const check = () => {{ if (holds()) {{ observer.disconnect(); done(true); }} }};
               const observer = new MutationObserver(check);
               observer.observe(document, {{ subtree: true, childList: true, attributes: true, characterData: true }});
               check();
             }})"
        );
        let params = json!({ "expression": promise, "awaitPromise": true });
        // If a new page replaces the document, the command fails and continues there.
        let deadline = Instant::now() + MAX_WAIT;
        while self.try_call("Runtime.evaluate", params.clone(), deadline).is_err() {}
    }

    /// Returns the value of a JavaScript expression.
    pub fn evaluate(&mut self, expression: &str) -> Value {
        let params = json!({ "expression": expression, "awaitPromise": true, "returnByValue": true });
        let answer = self.call("Runtime.evaluate", params);
        assert_eq!(answer["exceptionDetails"], Value::Null, "{expression}");
        answer["result"]["value"].clone()
    }

    /// Sends a request from the page, and returns its JSON. Repeats the request after 503, as that answer advises: nothing was changed,
    /// and a server that waits 2 s for a core causes it.
    pub fn fetch_json(&mut self, path: &str, request: &Value) -> Value {
        let expression = format!("fetch({}, {request}).then((it) => it.json())", json!(path));
        let mut answer = self.evaluate(&expression);
        for _ in 0..MAX_REPEATS {
            if answer["code"] != "unavailable" {
                break;
            }
            answer = self.evaluate(&expression);
            self.errors.retain(|error| !(error.contains("status of 503") && error.ends_with(path)));
        }
        answer
    }

    // --- controls ---

    /// Searches the next control only in the region or group with this heading.
    pub fn within(&mut self, region: &str) -> &mut Browser {
        self.region = Some(region.to_owned());
        self
    }

    #[track_caller]
    pub fn click(&mut self, role: &str, name: &str) {
        let control = self.find(role, name);
        let place = self.on(
            &control,
            "function() {
               this.scrollIntoView({ block: 'center', behavior: 'instant' });
               const { x, y, width, height } = this.getClientRects()[0];
               const at = document.elementFromPoint(x + width / 2, y + height / 2);
               const isFree = this.contains(at) || at?.contains(this) || at?.closest('label')?.control === this;
               return { x: x + width / 2, y: y + height / 2, isFree };
             }",
        );
        assert_eq!(place["isFree"], true, "{role} {name:?} is covered by something");
        for kind in ["mousePressed", "mouseReleased"] {
            let event =
                json!({ "type": kind, "x": place["x"], "y": place["y"], "button": "left", "clickCount": 1 });
            self.call("Input.dispatchMouseEvent", event);
        }
    }

    /// Replaces the text of a field.
    #[track_caller]
    pub fn fill(&mut self, role: &str, name: &str, text: &str) {
        let field = self.find(role, name);
        self.on(&field, "function() { this.focus(); this.select(); }");
        match text {
            "" => self.press("Delete"),
            text => self.write(text),
        }
    }

    /// Logs in on the open page of the log-in, where the form for a token may be folded.
    #[track_caller]
    pub fn log_in_with_token(&mut self, token: &str) {
        if self.evaluate("document.getElementById('by-token').open") == false {
            self.click("DisclosureTriangle", "Use a token");
        }
        self.fill("textbox", "Token", token);
        self.follow("button", "Log in with the token");
    }

    /// Chooses an entry of a list by the beginning of its text, as with the keyboard.
    #[track_caller]
    pub fn choose(&mut self, name: &str, entry: &str) {
        let list = self.find("combobox", name);
        self.on(&list, "function() { this.focus(); }");
        for letter in entry.chars() {
            self.call("Input.dispatchKeyEvent", json!({ "type": "keyDown", "text": letter, "key": letter }));
            self.call("Input.dispatchKeyEvent", json!({ "type": "keyUp", "key": letter }));
        }
        let chosen = self.on(&list, "function() { return this.selectedOptions[0].text; }");
        assert!(text(&chosen).starts_with(entry), "{name}: {chosen} is chosen instead of {entry:?}");
    }

    /// Writes into the field that has the focus.
    pub fn write(&mut self, text: &str) {
        self.call("Input.insertText", json!({ "text": text }));
    }

    /// Presses a key such as `Tab`, `Enter`, `ArrowDown` or ` `.
    pub fn press(&mut self, key: &str) {
        let code =
            HashMap::from([("Tab", 9), ("Enter", 13), (" ", 32), ("ArrowDown", 40), ("Delete", 46)])[key];
        let text = match key {
            "Enter" => "\r",
            " " => " ",
            _ => "",
        };
        let event = |kind| json!({ "type": kind, "key": key, "code": key, "windowsVirtualKeyCode": code, "text": text });
        self.call("Input.dispatchKeyEvent", event(if text.is_empty() { "rawKeyDown" } else { "keyDown" }));
        self.call(
            "Input.dispatchKeyEvent",
            json!({ "type": "keyUp", "key": key, "windowsVirtualKeyCode": code }),
        );
    }

    /// Moves the focus with the Tab key to a control whose text, label or value begins with `name`.
    #[track_caller]
    pub fn tab_to(&mut self, name: &str) {
        let mut passed = Vec::new();
        while passed.len() < 100 {
            self.press("Tab");
            let focused = text(&self.evaluate(
                "(() => { const it = document.activeElement; return it.labels?.[0]?.innerText || it.innerText || it.value || ''; })()",
            ));
            if focused.trim_start().starts_with(name) {
                return;
            }
            passed.push(focused);
        }
        panic!("the Tab key does not reach {name:?}, only {passed:?}");
    }

    /// Returns the control with this role whose name is `name`, or else begins with it.
    #[track_caller]
    fn find(&mut self, role: &str, name: &str) -> Value {
        let document = self.call("DOM.getDocument", json!({ "depth": 0 }));
        let mut within = json!({ "nodeId": document["root"]["nodeId"] });
        if let Some(region) = self.region.take() {
            within = json!({ "backendNodeId": self.query(within, &["region", "group"], &region) });
        }
        self.query(within, &[role], name)
    }

    #[track_caller]
    fn query(&mut self, within: Value, roles: &[&str], name: &str) -> Value {
        let mut named = Vec::new();
        for role in roles {
            let mut within = within.clone();
            within["role"] = (*role).into();
            let found = self.call("Accessibility.queryAXTree", within);
            let nodes =
                found["nodes"].as_array().into_iter().flatten().filter(|node| node["ignored"] != true);
            named.extend(nodes.map(|node| (text(&node["name"]["value"]), node["backendDOMNodeId"].clone())));
        }
        let exact = named.iter().find(|(known, _)| known == name);
        let node = exact.or_else(|| named.iter().find(|(known, _)| known.starts_with(name)));
        let names: Vec<_> = named.iter().map(|(name, _)| name).collect();
        node.unwrap_or_else(|| panic!("there is no {roles:?} {name:?}, only {names:?}")).1.clone()
    }

    /// Calls a JavaScript function with an element as `this`.
    fn on(&mut self, node: &Value, function: &str) -> Value {
        let object = self.call("DOM.resolveNode", json!({ "backendNodeId": node }));
        let params = json!({
            "objectId": object["object"]["objectId"], "functionDeclaration": function, "returnByValue": true,
        });
        let answer = self.call("Runtime.callFunctionOn", params);
        assert_eq!(answer["exceptionDetails"], Value::Null, "{function}");
        answer["result"]["value"].clone()
    }

    // --- checks ---

    /// Returns the errors since the last call.
    pub fn errors(&mut self) -> Vec<String> {
        // The answer follows all earlier events.
        self.evaluate("0");
        std::mem::take(&mut self.errors)
    }

    /// Checks that the page fits into the window and that its texts have enough contrast, on a screen and on a telephone, in both
    /// colour schemes. Takes pictures with this name.
    pub fn look_at(&mut self, name: &str) {
        for size in WIDTHS {
            self.resize(size);
            for scheme in ["light", "dark"] {
                let features = json!([{ "name": "prefers-color-scheme", "value": scheme }]);
                self.call("Emulation.setEmulatedMedia", json!({ "features": features }));
                let name = format!("{name}-{}-{scheme}", size.0);
                let flaws = self.evaluate(include_str!("looks.js"));
                self.flaws.extend(
                    flaws.as_array().into_iter().flatten().map(|flaw| format!("{name}: {}", text(flaw))),
                );
                self.take_picture(&name);
            }
        }
        self.call("Emulation.setEmulatedMedia", json!({ "features": [] }));
        self.resize(WIDTHS[0]);
    }

    /// Returns what `look_at` found on all pages.
    pub fn flaws(&self) -> &[String] {
        &self.flaws
    }

    /// Saves a picture of the page, if the variable `PICTURES` names a folder.
    pub fn take_picture(&mut self, name: &str) {
        let Some(folder) = env::var_os(PICTURES).map(PathBuf::from) else { return };
        let picture = self.call("Page.captureScreenshot", json!({ "captureBeyondViewport": true }));
        let picture = BASE64_STANDARD.decode(text(&picture["data"])).expect("a picture in Base64");
        std::fs::create_dir_all(&folder).expect("a folder for pictures");
        std::fs::write(folder.join(format!("{name}.png")), picture).expect("room for a picture");
    }

    pub fn resize(&mut self, (width, height): (u32, u32)) {
        let size = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", size);
    }

    pub fn set_scripts(&mut self, are_on: bool) {
        self.call("Emulation.setScriptExecutionDisabled", json!({ "value": !are_on }));
    }

    // --- the protocol ---

    #[track_caller]
    fn call(&mut self, method: &str, params: Value) -> Value {
        self.try_call(method, params, Instant::now() + MAX_WAIT)
            .unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    fn try_call(&mut self, method: &str, params: Value, deadline: Instant) -> Result<Value, String> {
        self.commands_sent += 1;
        let id = self.commands_sent;
        let mut command = json!({ "id": id, "method": method, "params": params });
        if !self.session.is_empty() {
            command["sessionId"] = (*self.session).into();
        }
        let commands = self.commands.as_mut().expect("the pipe is open until the end");
        commands.write_all(format!("{command}\0").as_bytes()).expect("the browser runs");
        loop {
            let message = self.receive(&format!("the answer to {method} {params}"), deadline);
            if message["id"] == id {
                return match message.get("error") {
                    Some(error) => Err(error.to_string()),
                    None => Ok(message["result"].clone()),
                };
            }
            self.record(&message);
        }
    }

    fn receive(&mut self, awaited: &str, deadline: Instant) -> Value {
        let received = self.messages.recv_timeout(deadline.saturating_duration_since(Instant::now()));
        let errors = &self.errors;
        received.unwrap_or_else(|error| {
            panic!("waited {MAX_WAIT:?} for {awaited}: {error}; errors in the console: {errors:#?}")
        })
    }

    fn record(&mut self, event: &Value) {
        let params = &event["params"];
        match event["method"].as_str().unwrap_or_default() {
            "Page.loadEventFired" => self.pages_loaded += 1,
            "Runtime.exceptionThrown" => self.errors.push(params["exceptionDetails"].to_string()),
            "Runtime.consoleAPICalled" if params["type"] != "log" => {
                self.errors.push(params["args"].to_string())
            }
            "Log.entryAdded" => {
                let entry = &params["entry"];
                let message = format!("{} {}", text(&entry["text"]), text(&entry["url"]));
                // The password manager takes the passwords of a PBX's links for several log-ins, but they are saved as one entry.
                let is_hint = message.starts_with("[DOM] Multiple forms") && message.contains("/admin/pbx");
                if !is_hint {
                    self.errors.push(message);
                }
            }
            "Audits.issueAdded" => self.errors.push(params["issue"].to_string()),
            _ => {}
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The browser ends when the pipe is closed, and its output with it.
        self.commands = None;
        while self.messages.recv_timeout(Duration::from_secs(10)).is_ok() {}
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
