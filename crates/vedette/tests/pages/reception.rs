//! The reception, "My status" and many open tabs, with a directory of people.

use std::assert_matches;

use serde_json::{Value, json};
use test_kit::Asterisk;

use crate::{LONG, Site, TOKEN};

/// A name that is longer than a tile, with markup.
const LONG_NAME: &str = "Maximiliane <b>von</b> Hohenlohe-Schillingsfürst";
const LAPTOP: (u32, u32) = (1366, 768);
const PHONE: (u32, u32) = (390, 844);

impl Site {
    /// Starts a site on which alice has a role, and all accounts have names.
    fn with_people(role: &str) -> Option<Site> {
        // The numbers must be in the accounts file. Each comparison with that file removes the aliases that only the directory has.
        let lines = [201, 202, 203].map(|number| format!("addresses = [\"sip:{number}@vedette.test\"]\n"));
        let mut site = Site::start_with_accounts("", lines.each_ref().map(String::as_str))?;
        site.browser.open("/login");
        for (user, name, department, role) in [
            ("alice", "Alice Adler", "Front desk", role),
            ("bob", "Bob Müller", "Sales", "user"),
            (LONG, LONG_NAME, "Sales", "user"),
        ] {
            let person = json!({ "name": name, "department": department, "role": role });
            site.call_api("PATCH", &format!("/v1/people/{user}@vedette.test"), &person);
        }
        Some(site)
    }

    /// Calls the API with the operator's token. A body that is a text is sent as a file.
    #[track_caller]
    fn call_api(&mut self, method: &str, path: &str, body: &Value) -> Value {
        let headers = json!({ "authorization": format!("Bearer {TOKEN}") });
        let body = body.as_str().map_or_else(|| body.to_string(), str::to_owned);
        let request = json!({ "method": method, "headers": headers, "body": body });
        let answer = self.browser.fetch_json(path, &request);
        assert_eq!(answer["error"], Value::Null, "{path}: {answer}");
        answer
    }

    fn log_in_at(&mut self, page: &str) {
        self.browser.open(&format!("/login?next={page}"));
        self.browser.fill("textbox", "Account", "alice");
        self.browser.fill("textbox", "Password", "alicepw");
        self.browser.follow("button", "Log in");
        assert_eq!(self.browser.path(), page);
    }

    fn waits_for_tiles(&mut self, count: usize) {
        self.browser.waits_until(&format!("document.querySelectorAll('#found .person').length === {count}"));
    }

    /// Adds people in six departments, so that the site has `count` people.
    fn grow_to(&mut self, count: usize) {
        let rows = (300..297 + count).map(|number| format!("{number},Person {number},Team {}", number % 6));
        let file = format!("extension,name,department\n{}", Vec::from_iter(rows).join("\n"));
        self.call_api("POST", "/v1/people/import?domain=vedette.test", &json!(file));
    }

    /// Opens the colleagues in a window of this size, and gives each of the `count` tiles a note and a paused agent.
    fn open_full_tiles(&mut self, window: (u32, u32), count: usize) {
        self.browser.resize(window);
        self.browser.open("/reception");
        self.waits_for_tiles(count);
        self.browser.waits_until(&format!("followed.size >= {count}"));
        self.browser.evaluate(
            "receive(JSON.stringify([...followed.values()].map((person) => \
             ({ ...person, note: 'At a customer till 3', agent: 'Paused: Lunch' }))))",
        );
    }

    /// Returns the texts of tiles that are hidden, cut, outside the window's width, or have letters below `min_pixels`.
    fn unreadable_texts(&mut self, tiles: &str, min_pixels: u32) -> Value {
        self.browser.evaluate(&format!(
            "all('{tiles} :is(.name, .note, .brief)', found).filter((text) => !text.clientWidth \
             || text.scrollWidth > text.clientWidth + 1 || text.getBoundingClientRect().right > innerWidth \
             || parseFloat(getComputedStyle(text).fontSize) < {min_pixels}).map((text) => text.textContent)"
        ))
    }
}

#[test]
fn reception_finds_a_person_and_sets_the_status_by_keyboard() {
    let Some(mut site) = Site::with_people("reception") else { return };
    site.log_in_at("/reception");
    site.browser.shows(&["3 people", "Bob Müller", "202", "Sales", LONG_NAME]);
    site.browser.look_at("reception");

    site.browser.tab_to("Search");
    site.browser.write("mueller");
    site.browser.press("Enter");
    site.browser.waits_for("Set the status");
    assert_eq!(site.browser.evaluate("document.activeElement.href"), "tel:202");
    site.browser.tab_to("Note");
    site.browser.write("At the dentist");
    site.browser.tab_to("Away");
    site.browser.press("Enter");

    site.browser.waits_for("Saved.");
    site.browser
        .waits_until("/At the dentist.*Away since /s.test(document.querySelector('#found').textContent)");
    site.browser.fill("textbox", "Note", "Back at two");
    site.browser.press("Enter");
    site.browser.waits_for("The status stays as it is");
    site.browser.waits_until("/Back at two.*Away since /s.test(found.textContent)");
    site.browser.look_at("reception-person");
    site.browser.click("button", "Add to favourites");
    site.browser.waits_for("Remove from favourites");
    site.browser.open("/reception?status=away");
    site.browser.shows(&["FAVOURITES", "1 person"]);
    site.server.ctl(&["publish", "alice@vedette.test", "away"]);
    site.browser.waits_for("Alice Adler");
    site.browser.choose("Department", "Front");
    site.waits_for_tiles(1);
    site.browser.open("/wall?choose=yes");
    site.browser.follow("link", "Sales");
    site.browser.shows(&["Sales", "Bob Müller", "People: 2"]);
    site.browser.open("/wall?of=everybody");
    site.browser.shows(&["Alice Adler", "People: 3"]);
    site.ends();
}

#[test]
fn the_list_of_an_administrator_shows_25_people_on_a_laptop() {
    let Some(mut site) = Site::with_people("administrator") else { return };
    let rows = (300..330).map(|number| format!("{number},Person {number},Team,person{number}@mail.test"));
    let file = format!("extension,name,department,email\n{}", Vec::from_iter(rows).join("\n"));
    site.call_api("POST", "/v1/people/import?domain=vedette.test", &json!(file));
    site.browser.resize((1366, 768));

    site.log_in_at("/admin");

    let bottom =
        site.browser.evaluate("document.querySelectorAll('tbody tr')[24].getBoundingClientRect().bottom");
    assert!(bottom.as_f64().unwrap() <= 768.0, "the row ends at {bottom}:\n{}", site.browser.text());
    site.ends();
}

#[test]
fn forty_people_show_notes_and_queues_on_a_laptop_without_scrolling_and_whole_on_a_phone() {
    let Some(mut site) = Site::with_people("reception") else { return };
    site.grow_to(40);
    site.log_in_at("/me");

    site.open_full_tiles(LAPTOP, 40);

    assert_eq!(site.browser.evaluate("root.scrollHeight"), LAPTOP.1);
    let height = site.browser.evaluate("found.offsetHeight");
    assert!(height.as_u64().unwrap() > 380, "the people leave the screen empty: {height}");
    // The long name is cut on a laptop.
    assert_eq!(site.unreadable_texts("[data-who^=\"3\"]", 11), json!([]));
    site.browser.shows(&["At a customer till 3", "Paused: Lunch"]);
    site.browser.take_picture("colleagues-40-laptop");

    site.open_full_tiles(PHONE, 40);

    assert_eq!(site.unreadable_texts(".person", 14), json!([]));
    assert_eq!(site.browser.evaluate("all('.person', found).every((tile) => tile.offsetHeight >= 44)"), true);
    site.browser.take_picture("colleagues-40-phone");
    site.ends();
}

#[test]
fn forty_people_of_a_pbx_get_columns_that_are_wide_enough_for_a_sentence() {
    let Some(mut site) = Site::with_people("reception") else { return };
    let rows = (300..337).map(|number| format!("{number},Person {number}"));
    let file = format!("extension,name\n{}", Vec::from_iter(rows).join("\n"));
    site.call_api("POST", "/v1/people/import?domain=vedette.test", &json!(file));
    site.log_in_at("/me");
    site.open_full_tiles(LAPTOP, 40);

    site.browser.evaluate(
        "receive(JSON.stringify([...followed.values()].map((person) => \
         ({ ...person, note: 'At the customer in Hamburg until Friday' }))))",
    );

    site.browser.take_picture("colleagues-40-wide");
    assert_eq!(site.browser.evaluate("root.scrollHeight"), LAPTOP.1);
    assert_eq!(site.unreadable_texts("[data-who^=\"3\"]", 11), json!([]));
    site.ends();
}

#[test]
fn reception_reads_that_the_note_of_a_program_hides_the_saved_note() {
    let Some(mut site) = Site::with_people("reception") else { return };
    site.server.ctl(&["publish", "bob@vedette.test", "away", "--note", "From a program"]);
    site.log_in_at("/me");
    site.browser.open("/reception/person?of=bob");

    site.browser.fill("textbox", "Note", "Back at two");
    site.browser.click("button", "Save only the note");

    site.browser.waits_for("the note shows only later");
    site.ends();
}

#[test]
fn the_focused_tile_shows_a_cut_note_and_queue_in_full_and_no_tile_moves() {
    let note = "Bis Donnerstag auf der Messe in Hannover, Vertretung durch Frau Hohenlohe-Schillingsfürst";
    let agent = "Pausiert: Nachbearbeitung der Kundengespräche vom Vormittag";
    let places = "all('.person', found).map((tile) => tile.offsetTop + ' ' + tile.offsetHeight).join()";
    let Some(mut site) = Site::with_people("reception") else { return };
    site.grow_to(40);
    site.log_in_at("/me");
    site.open_full_tiles(LAPTOP, 40);
    let before = site.browser.evaluate(places);

    site.browser.tab_to("Search");
    site.browser.press("ArrowDown");
    site.browser.waits_until("document.activeElement.matches('#found .person')");
    site.browser.evaluate(&format!(
        "receive(JSON.stringify([{{ ...followed.get(document.activeElement.dataset.who), note: '{note}', agent: '{agent}' }}]))"
    ));

    site.browser.waits_until(&format!("/{note}.*{agent}/.test(document.activeElement.dataset.whole)"));
    assert_eq!(
        site.browser.evaluate("getComputedStyle(document.activeElement, '::after').position"),
        "fixed"
    );
    assert_eq!(site.browser.evaluate(places), before);
    site.ends();
}

#[test]
fn two_hundred_people_stay_readable_and_a_small_wallboard_turns_its_pages() {
    let Some(mut site) = Site::with_people("reception") else { return };
    site.grow_to(200);
    // Release 0.5.0 had a second view, and bookmarks name it.
    site.log_in_at("/reception?view=dense");
    site.waits_for_tiles(200);

    site.open_full_tiles(LAPTOP, 200);

    assert_eq!(site.unreadable_texts("[data-who^=\"3\"]", 12), json!([]));
    site.browser.take_picture("colleagues-200-laptop");
    site.browser.resize((800, 400));
    site.browser.open("/wall?of=everybody");
    site.browser.waits_until("(usedAt = 0, turnPage(), scrollY > 0)");
    site.ends();
}

#[test]
fn the_strip_has_all_calls_in_view_and_a_call_to_a_group_once() {
    let Some(mut site) = Site::with_people("reception") else { return };
    site.log_in_at("/reception");
    site.browser.resize((1366, 768));
    site.browser.waits_until("followed.size > 0");
    // The first eight have the same caller.
    let people = (0..14).map(|place: u32| {
        let caller = format!("Municipal utilities (+498923612{})", place.max(7));
        let call = json!({ "caller": caller, "is_parked": place == 13, "since": 0 });
        json!({ "who": format!("{place}@vedette.test"), "since": 0, "waiting": [call] })
    });

    site.browser.evaluate(&format!("receive(JSON.stringify({}))", Value::from_iter(people)));

    site.browser.shows(&["Ringing at 0 +7", "Parked on 13"]);
    assert_eq!(site.browser.evaluate("calls.querySelectorAll('a').length"), 7);
    assert_eq!(site.browser.evaluate("calls.querySelector('a').dataset.status"), "parked");
    site.browser
        .waits_until("calls.scrollWidth <= calls.clientWidth && calls.scrollHeight <= calls.clientHeight");

    site.browser.evaluate("for (const person of followed.values()) for (const call of person.waiting ?? []) call.caller = ''; showCalls()");

    site.browser.shows(&["Ringing at 0 +12", "Parked on 13"]);
    site.ends();
}

#[test]
fn a_ticked_person_outlasts_a_new_search() {
    let Some(mut site) = Site::with_people("reception") else { return };
    site.log_in_at("/reception");
    site.browser.evaluate("found.querySelector('[value^=bob]').click()");

    site.browser.fill("searchbox", "Search", "adler");

    site.waits_for_tiles(1);
    assert_eq!(site.browser.evaluate("new FormData(several).getAll('who')"), json!(["bob@vedette.test"]));
    site.ends();
}

#[test]
fn open_details_follow_a_new_name_and_an_outdated_form_changes_nothing() {
    let Some(mut site) = Site::with_people("reception") else { return };
    site.log_in_at("/reception");
    site.browser.click("link", "Bob Müller");
    site.browser.waits_for("Set the status");
    // The page knows the name from the stream only after an event.
    site.browser.waits_until("document.querySelector('#found [data-name=\"Bob Müller\"]') !== null");
    site.browser.tab_to("Note");
    site.browser.write("At the");

    site.call_api("PATCH", "/v1/people/bob@vedette.test", &json!({ "name": "Zoe Zett" }));
    site.browser.waits_until("document.getElementById('called')?.textContent === 'Zoe Zett'");
    assert_eq!(site.browser.evaluate("document.activeElement.value"), "At the");

    site.browser.open("/reception/person?of=bob@vedette.test");
    site.call_api("PATCH", "/v1/people/bob@vedette.test", &json!({ "name": "Yan Li" }));
    site.browser.follow("button", "Away");
    site.browser.shows(&["has changed from Zoe Zett to Yan Li"]);
    assert_ne!(site.browser.evaluate("document.getElementById('details').dataset.status"), "away");
    assert_matches!(&site.browser.errors()[..], [refusal] if refusal.contains("409"));
    site.ends();
}

#[test]
fn details_that_arrive_late_show_the_newer_status() {
    let Some(mut site) = Site::with_people("reception") else { return };
    site.log_in_at("/reception");
    site.browser.evaluate(
        "const prompt = fetch;
         window.fetch = async (url, options) => {
           const answer = await prompt(url, options);
           if (`${url}`.includes('/person?')) await new Promise((go) => { window.go = go; });
           return answer;
         }; 0",
    );
    site.browser.click("link", "Bob Müller");
    site.browser.waits_until("window.go !== undefined");
    site.server.ctl(&["publish", "bob@vedette.test", "away"]);
    site.browser.waits_until("document.querySelector('#found [data-status=away]') !== null");

    site.browser.evaluate("window.go(); 0");

    site.browser.waits_for("Set the status");
    assert_eq!(site.browser.evaluate("document.getElementById('details').dataset.status"), "away");
    site.ends();
}

#[test]
fn a_person_with_a_phone_calls_and_picks_up_at_the_pbx() {
    let (Some(mut site), asterisk) = (Site::with_people("user"), Asterisk::start()) else { return };
    asterisk.state().set_device("PJSIP/201", "NOT_INUSE");
    let calls = json!({ "context": "phones", "allowed": ["_2XX"], "pickup": "**" });
    let ami = json!({ "server": asterisk.address.to_string(), "user": "vedette", "password": "pw", "calls": calls });
    site.call_api("PUT", "/v1/pbxs/vedette.test", &json!({ "ami": ami }));
    site.browser.evaluate(&format!(
        "(async () => {{ while ((await (await fetch('/v1/pbxs/vedette.test', {{ headers: {{ authorization: 'Bearer {TOKEN}' }} }}))\
         .json()).state?.ami?.status !== 'up'); }})()"
    ));
    site.log_in_at("/reception");
    site.server.ctl(&["publish", "bob@vedette.test", "ringing"]);
    site.browser.fill("searchbox", "Search", "adler");
    site.waits_for_tiles(1);
    site.browser.waits_for("Ringing at Bob Müller");

    site.browser.click("link", "Ringing at Bob Müller");
    site.browser.waits_for("Pick up");
    assert!(!site.browser.text().contains("Set the status"), "a user sets no status of a colleague");
    site.browser.evaluate("followed.get('bob@vedette.test').waiting.push({ caller: '030' }); showCalls()");
    site.browser.click("button", "Pick up any of the calls");
    site.browser.waits_for("Answer it to take the call");
    site.browser.click("button", "Call");
    site.browser.waits_for("and the number is dialled");

    assert_eq!(asterisk.state().calls, ["PJSIP/201 **202", "PJSIP/201 202"]);
    site.ends();
}

#[test]
fn a_screen_only_reads_and_ends_with_its_token() {
    let Some(mut site) = Site::with_people("user") else { return };
    let token = site.call_api(
        "POST",
        "/v1/tokens",
        &json!({ "name": "lobby", "role": "screen", "scope": "vedette.test" }),
    );
    site.browser.open("/login?next=/reception");
    site.browser.log_in_with_token(token["token"].as_str().unwrap());

    site.browser.click("link", "Bob Müller");
    site.browser.waits_for("Add to favourites");
    assert!(!site.browser.text().contains("Set the status"));
    let send = "(path) => fetch(path, { method: 'POST', body: new URLSearchParams(\
                [...new FormData(document.querySelector('#details form')), ['status', 'away']]) }).then((it) => it.status)";
    let statuses =
        site.browser.evaluate(&format!("Promise.all(['/reception/status', '/reception/call'].map({send}))"));
    assert_eq!(statuses, json!([403, 403]));

    site.call_api("DELETE", "/v1/tokens/lobby", &json!({}));
    site.browser.waits_until("location.pathname === '/login'");
}

#[test]
fn a_person_sets_hours_is_refused_a_forbidden_target_and_exports_the_data() {
    let Some(mut site) = Site::with_people("user") else { return };
    site.call_api("PATCH", "/v1/tenants/vedette.test", &json!({ "forbidden_targets": ["00*", "+1*"] }));
    site.log_in_at("/me");

    site.browser.fill("textbox", "Mon", "8-17");
    site.browser.click("button", "Copy Monday");
    site.browser.fill("combobox", "At other times", "+1 900 555 0100");
    site.browser.follow("button", "Save the call settings");
    site.was_refused_with(403);
    site.browser.shows(&["Alice Adler", "Your company does not allow forwarding to +19005550100"]);
    assert_eq!(site.browser.evaluate("document.querySelector('[aria-invalid]').name"), "office-to");
    site.browser.look_at("me-refused");
    site.browser.fill("combobox", "At other times", "bob muller");
    site.browser.follow("button", "Save the call settings");

    let rules = &site.ctl(&["calls", "alice@vedette.test"])["rules"];
    assert_eq!(
        rules["forward"]["default"]["always"],
        json!([{ "to": "202", "except": ["Mon-Fri 08:00-17:00"] }])
    );
    let export = site.browser.evaluate("fetch('/me/export').then((it) => it.json())").to_string();
    assert!(export.contains("Alice Adler") && export.contains("Mon-Fri 08:00-17:00"), "{export}");
    site.ends();
}

#[test]
fn more_windows_than_a_browser_has_connections_stay_live() {
    let Some(mut site) = Site::with_people("user") else { return };
    site.log_in_at("/reception");
    site.browser.evaluate(
        "window.others = []; document.querySelector('#count').replaceWith(Object.assign(document.createElement('button'), \
         { textContent: 'Another', type: 'button', onclick: () => others.push(open('/wall?of=bob', '', 'popup,width=400,height=300')) }))",
    );
    let all_show = |text: &str| {
        format!(
            "new Promise((done) => setInterval(() => [window, ...others].every((it) => it.document.body?.textContent.includes({})) \
             && done(others.length), 50))",
            json!(text)
        )
    };
    for _ in 0..7 {
        site.browser.click("button", "Another");
        site.browser.evaluate(&all_show("Bob Müller"));
    }

    site.server.ctl(&["publish", "bob@vedette.test", "away", "--note", "In all windows"]);

    assert_eq!(site.browser.evaluate(&all_show("In all windows")), 7);
}
