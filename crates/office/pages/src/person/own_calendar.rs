//! The calendar of a person on "My status": its URL and options, and how its last reading went.

use api::clients::caller::Caller;
use api::error::{ApiError, ApiResult};
use api::rest::calendars::web_url;
use api::service::ApiService;
use axum::body::Bytes;
use axum::http::StatusCode;
use calendar::{LastRead, UserCalendar};
use document_kinds::DocumentKind;
use http_api::json::{Health, ShownCalendar};
use placement::PresentityKey;
use presence::time::Timestamp;
use proto::v1;

use super::forwarding::{BadField, Field};
use super::{Refused, back, user_of_form};
use crate::Shared;
use crate::language::{t, translated};
use crate::session::unix_now;
use crate::view::Moment;
use crate::visitor::{Answer, Fields, Visitor, see_other, sentence};

const URL: &str = "url";

pub struct CalendarFields {
    pub url: Field,
    pub do_not_disturb: bool,
    pub shows_titles: bool,
    /// `None` if the person has no calendar.
    pub health: Option<Health>,
    /// Has the codes and the values of the sentences in `health`.
    last_read: LastRead,
}

impl CalendarFields {
    pub async fn read(
        service: &ApiService,
        caller: &Caller,
        who: &PresentityKey,
    ) -> ApiResult<CalendarFields> {
        let stored = parsed(&service.documents.get(caller, who, DocumentKind::Calendar).await?);
        let UserCalendar { url, do_not_disturb, shows_titles, last_read, .. } =
            stored.clone().unwrap_or_default();
        Ok(CalendarFields {
            url: Field {
                name: URL.to_owned(),
                value: url.clone(),
                stored: url,
                is_required: true,
                ..Field::default()
            },
            do_not_disturb,
            shows_titles,
            health: stored.and_then(health),
            last_read: last_read.unwrap_or_default(),
        })
    }

    /// Shows a refused form again.
    pub fn restore(&mut self, refused: &Refused) {
        if let Some(problem) = refused.problem_of(URL) {
            self.url.value = refused.typed.get(URL).to_owned();
            self.url.problem = problem;
            (self.do_not_disturb, self.shows_titles) = options(&refused.typed);
        }
    }

    /// Returns why the last reading failed, in the language of the request.
    pub fn failure(&self) -> String {
        let error = self.health.as_ref().and_then(|health| health.last_error.as_deref()).unwrap_or_default();
        if error != self.last_read.last_error {
            // No reading has failed. The kept meetings of a file have run out, which a remark explains.
            return t("me-calendar-run-out").into();
        }
        translated(&self.last_read.reason_of(error))
    }

    /// Returns what the last reading has passed over or guessed, in the language of the request. The API's sentences about guesses name
    /// fields of its JSON, which this page lacks.
    pub fn remarks(&self) -> Vec<String> {
        let LastRead { passed_over, guessed, cut_at, .. } = &self.last_read;
        let mut remarks: Vec<String> =
            passed_over.iter().map(|remark| sentence(&self.last_read.reason_of(remark))).collect();
        if let Some(owner) = &guessed.owner {
            remarks.push(t("me-calendar-guessed-owner").with("address", owner).into());
        }
        if let Some(zone) = &guessed.time_zone {
            remarks.push(t("me-calendar-guessed-zone").with("zone", zone).into());
        }
        // The meetings of a URL are renewed.
        if let Some(end) = cut_at.filter(|_| self.url.stored.is_empty()) {
            remarks.push(t("me-calendar-cut").with("day", end.strftime("%Y-%m-%d")).into());
        }
        remarks
    }

    pub fn last_success(&self) -> Option<Moment> {
        let at: jiff::Timestamp = self.health.as_ref()?.last_success.as_ref()?.parse().ok()?;
        Some(Moment::of(at.as_millisecond().unsigned_abs()))
    }
}

/// Returns the health as the API shows it.
fn health(calendar: UserCalendar) -> Option<Health> {
    let mut shown = serde_json::to_value(ShownCalendar::new(calendar, Timestamp(unix_now() * 1000))).ok()?;
    serde_json::from_value(shown["health"].take()).ok()
}

pub async fn set(pages: Shared, visitor: Visitor, body: Bytes) -> Answer {
    let caller = visitor.logged_in()?;
    let typed = Fields::of_form(&visitor, &body)?;
    let who = user_of_form(&pages, caller, &typed)?;
    let is_removal = typed.get("do") == "remove";
    let change = |stored: &v1::Document| {
        if is_removal {
            return Ok::<_, ApiError>(Bytes::new());
        }
        let UserCalendar { owner, time_zone, url, .. } = parsed(stored).unwrap_or_default();
        if !stored.document.is_empty() && url.is_empty() && typed.get(URL).is_empty() {
            let error = reasons::calendar_file();
            return Err(ApiError::bad_request(error, reasons::see_calendars()));
        }
        let (url, (do_not_disturb, shows_titles)) = (web_url(typed.get(URL))?, options(&typed));
        let calendar =
            UserCalendar { url, owner, time_zone, do_not_disturb, shows_titles, ..UserCalendar::default() };
        Ok(calendar.document().into())
    };
    match pages.service.documents.change(caller, &who, DocumentKind::Calendar, change).await {
        Ok(_) => Ok(see_other(&back(caller, &who, if is_removal { "no-calendar" } else { "calendar" }))),
        Err(error) if error.status() == StatusCode::BAD_REQUEST => {
            // The remedy for an empty URL describes the JSON of the API.
            let problem = if typed.get(URL).is_empty() {
                sentence(error.reason())
            } else {
                sentence(&error.reason_and_remedy())
            };
            Refused::at(typed, vec![BadField::new(URL, problem)]).show(&visitor, &who, error).await
        }
        Err(error) => Err(error.into()),
    }
}

fn options(typed: &Fields) -> (bool, bool) {
    (!typed.get("do_not_disturb").is_empty(), !typed.get("shows_titles").is_empty())
}

fn parsed(stored: &v1::Document) -> Option<UserCalendar> {
    serde_json::from_slice(&stored.document).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::language::Languages;

    #[test]
    fn the_guesses_and_the_end_of_a_file_have_the_language_of_the_page() {
        let mut last_read =
            LastRead { last_success: 1_000, cut_at: Some(Timestamp(5_000).date()), ..LastRead::default() };
        last_read.guessed.owner = Some("anna@mail.test".into());
        last_read.guessed.time_zone = Some("Europe/Berlin".into());
        let stored = UserCalendar { last_read: Some(last_read.clone()), ..UserCalendar::default() };
        let fields = CalendarFields {
            url: Field::default(),
            do_not_disturb: false,
            shows_titles: false,
            health: health(stored),
            last_read,
        };
        let german = Languages::load(&[]).unwrap().first_of(&["de"]);

        let shown = german.within(|| fields.remarks().join(" ") + &fields.failure());

        for part in
            ["gehört vermutlich anna@mail.test", "Zeitzone Europe/Berlin", "ab 1970-01-01", "sind vorbei"]
        {
            assert!(shown.contains(part), "{part}: {shown}");
        }
        assert!(!shown.contains("technische Meldung"), "{shown}");
    }
}
