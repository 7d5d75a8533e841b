### The texts of the pages. docs/languages.md says how to translate this file.

## The language

language-name = English
language-choice = Language

## Statuses, and what sets them

status-available = Available
status-away = Away
status-chat = Chat only
status-do-not-disturb = Do not disturb
status-custom = Custom
status-unreachable = Unavailable
status-ringing = Ringing
status-on-the-phone = On the phone
status-in-conference = In a conference
status-occupied = Busy
status-available-hint = while a phone is connected
status-away-hint = not at the desk
status-chat-hint = messages rather than calls
status-do-not-disturb-hint = no calls, no messages
status-custom-hint = shows only the note
status-unreachable-hint = as if offline
source-phone = Phone at { $address }
source-page = Web page
source-code = Feature code or web page
source-ctl = Command line
source-calendar = Calendar
source-call = Call
source-pbx = Phone system

## Times. A duration follows the word "in".

time-seconds = { $count } s
time-minutes = { $count } min
time-hours = { $count } h
time-hours-minutes = { $count } h { $minutes } min
time-days = { $count } { $count ->
        [one] day
       *[other] days
    }
time-days-hours = { $count } d { $hours } h
# Shown only without JavaScript. The month is the English abbreviation.
time-moment = { $day } { $month } { $year }, { $time } UTC
time-mon = Mon
time-tue = Tue
time-wed = Wed
time-thu = Thu
time-fri = Fri
time-sat = Sat
time-sun = Sun

## My status: what happens to a call

me-call-rings = Right now, the phone rings when somebody calls.
me-call-no-phone = Right now, calls are put through, but no phone is known to be connected.
me-call-no-phone-direct = Right now, no phone is known to be connected. The phone system decides what happens to a call, and may ignore the forwards below.
me-call-ignored = Right now, the phone system alone decides what happens to a call.
me-call-forwarded-at-pbx = Right now, the phone system forwards all calls to { $target }. End that there: with the key or the code of your phone (*96 on FreePBX), or on the page of the phone system.
me-call-direct = Right now, calls are put through. If they are not answered or the line is busy, the phone system decides, and may ignore the forwards below.
me-call-not-quiet = { $sentence } “Do not disturb” stops calls only during the quiet hours below.
me-call-quiet-at-pbx = Right now, calls may be refused by the phone system, which does not know the forwards and exceptions on this page.
me-call-pbx-down = Right now, there is no connection to the phone system, so calls may not arrive.
me-call-link-down = Right now, there is no connection to the phone system, so the status of your phone is unknown. Calls do not depend on this connection.
me-call-unknown = What happens to a call cannot be checked right now.
# The outcome is one of the seven texts after these two.
me-call-now = Right now, { $outcome }.
me-call-now-except = Right now, { $outcome }, except those of the callers listed below.
me-call-refused = calls are refused
me-call-forwarded = calls go straight to { $target }
me-call-after-hours = outside the office hours, calls go straight to { $target }
me-call-unanswered = calls ring for { $count } s and then go to { $unanswered }
me-call-busy = calls ring, and go to { $busy } if the line is busy
me-call-unanswered-or-busy = calls ring for { $count } s and then go to { $unanswered }, or to { $busy } if the line is busy
me-call-no-phone-forwarded = no phone is known to be connected, and unanswered calls go to { $unanswered }

## My status: the status

me-title = My status
me-quiet-at-pbx = “Do not disturb” is set at the phone system. If “Available” does not end it, end it there: with the key or the code of your phone (*79 on FreePBX and FusionPBX), or on the page of the phone system.
me-seen = Present status
me-status = Status
me-save = Save
me-save-calls = Save the call settings
me-note = Note
me-note-example = e.g. Back at 3 pm
me-until = Until
me-until-changed = I change it
me-until-span = in { $span }
me-until-kept = as set: in { $span }
me-until-time = a time or a day …
me-day = Day (optional)
me-time = Time
me-ends = This status ends:
me-not-saved = Nothing was saved. Correct each marked field.
me-done-status = Saved. Others see the new status at once.
me-done-available = Saved. While a phone is connected, others see: available.
me-done-outweighed = Saved, but others still see another status: something under “Phones and programs” comes first.
me-done-forwards = Saved.
me-done-calendar = Saved. The calendar is read within a minute; load this page again to see the result.
me-done-no-calendar = The calendar is disconnected.
me-done-watchers = Saved. The change applies at once.

## My status: forwarding and hours

me-show-ignored = Show the call settings anyway
me-forwarding = Forward calls
me-forwarding-hint = Type the name of a colleague, or a number.
me-always = Always
me-busy = If busy
me-unanswered = Without an answer
me-ring-time = Seconds to ring first
me-no-forward = Do not forward
me-by-status = Forward differently in a status
me-by-status-hint = A status with an entry here uses neither the forwarding above nor the office hours.
me-exceptions = Important callers and second calls
me-never-forwarded = Never forward calls from
me-callers-example = e.g. 100, +49301234567
me-second-call = During a call, a second call counts as busy
me-timed = (also { $forwards }; a new entry here goes first)
me-timed-during = to { $target } during { $hours }
me-timed-except = to { $target } except { $except }
me-timed-during-except = to { $target } during { $hours } except { $except }
me-office = Office hours
me-office-hint = Calls outside these hours are forwarded.
me-drag-hint = Drag over the week, or type the times of each day.
me-office-target = At other times, forward to
me-target-example = Name or number
me-example = e.g. { $value }
me-copy-monday = Copy Monday to all weekdays
me-dates = Additional dates
me-dates-label = Also on these dates
me-dates-example = e.g. 2030-06-15 08:00-12:00
me-zone = Time zone
me-quiet-target = Send calls to
me-quiet-refuse = Nobody: refuse them
me-quiet-idle = Use this target; it has no effect so far
me-may-disturb = Callers who may disturb
me-quiet-hours = Quiet hours
me-quiet-automatic = Turn on automatically in these hours
me-quiet-only = stops calls only in the quiet hours
me-quiet-hint = With quiet hours, “Do not disturb” keeps calls away only in those hours.
me-quiet-except = But not on
me-target-blocked = The phones of { $target } are blocked, so forwarded calls may not arrive.
me-target-foreign = { $target } is in another domain. The phone system may dial only the part before the @, so try it with a call.
me-target-unknown = { $target } is not in the list of colleagues. Check the number, unless it is a mailbox or a group.
me-forbidden = Calls are not forwarded there, because your company does not allow it.
me-bad-times = { $value } is not clear. Write times from 00:00 to 24:00, such as 08:00-12:00, 13:00-17:00.
me-no-colleague = No colleague is called { $value }. Choose a name from the list, or write a number.
me-several-colleagues = { $value } fits several colleagues, such as { $names }. Write one of them.
me-needs-hours = The hours are missing. Fill in at least one day.
me-needs-unanswered = Fill in “Without an answer” too, or leave this empty.
me-needs-target = Write who gets the calls at other times, or remove the hours.
me-needs-zone = Hours need a time zone, such as Europe/Vienna.

## My status: who sees it, the calendar, phones and the history

me-watchers = Who sees the status
me-waiting = Waiting for your answer
me-seen-by-all = Your colleagues can see the status and its note in their browsers, as far as no rule limits them. Administrators always can.
me-seen-by-some = Only the colleagues whom a rule allows can see the status, on phones and in their browsers. Administrators always can.
me-block-colleague = Hide it from a colleague
me-colleague = Colleague
me-watching = On their phones at present
me-allowed = allowed by name
me-no-watchers = No phone shows this status at present.
me-blocked = Not allowed
me-sees-unavailable = always sees: unavailable
me-must-wait = must wait
me-is-refused = is refused
me-allow = Allow
me-block = Block
me-programs = { $count } { $count ->
        [one] program follows
       *[other] programs follow
    } the status too.
me-calendar-hint = The status can follow your meetings. Outlook, Google and Nextcloud offer a secret link to a calendar.
me-calendar-failing = The calendar cannot be read: { $reason }
me-calendar-file = The calendar was sent as a file.
me-calendar-works = The calendar works.
me-calendar-unread = The calendar has not been read yet.
me-calendar-read = Last read:
me-calendar-link = Link to the calendar
me-calendar-quiet = Meetings mean do not disturb
me-calendar-titles = Others see the titles of meetings that are not private
me-connect = Connect
me-disconnect = Disconnect
me-devices = Phones and programs
me-no-devices = No phone and no program reports a status at present.
me-connected = Connected
me-device-ends = ends in { $span }, unless it is renewed
me-no-call = No call
me-no-status = No status
me-history = History
me-show-history = Show the latest changes
me-no-history = No change is recorded yet.
me-when = When
me-set-by = Set by
me-status-removed = Status removed
me-status-expired = Status ended
me-status-changed = Changed
me-export = Download everything that is stored about you

## The page of an error

error-home = First page
error-other-login = Log in as somebody else
error-form = The form is not valid
error-form-text = The form did not come from a page of this browser, the page is older than the log-in, or the browser refuses cookies. Nothing was changed. Go back, load the page again and repeat the change.
error-reload = Reloading this page repeats the request, with all that you typed.
error-rate = Too many requests
error-rate-text = Wait for half a minute, then try again.
error-outage = The service is not available
error-outage-text = The presence servers do not answer. They usually return within seconds: try again.
error-timeout = No answer in time
error-timeout-text = The presence servers did not answer in time. If you sent a change, it may have been made: look before you repeat it.
error-login = Log in first
error-login-text = This needs a log-in with more rights.
error-forbidden = Not allowed
error-not-found = Not found
error-no-page = There is no page at this address. Check the spelling, or go to the first page.
# Marks English words that have no `refusal-` text. In another language write for example: message for your administrator: “{ $text }”
error-untranslated = { $text }
error-other = This did not work

## Clauses of refusals and warnings. The attribute .original has the words of the API, and is not translated.

refusal-send-again = {""}
    .original = correct the request and send it again
refusal-see-calls = {""}
    .original = docs/calls.md describes the rules
refusal-see-calendars = {""}
    .original = see docs/calendars.md
refusal-language = this language is not offered
refusal-reload = load the page again
refusal-not-opened = this log-in does not open { $address }
    .original = this token does not open { $address }
refusal-not-acting = this log-in may not act for { $address }
    .original = this token may not act for { $address }
refusal-account-ended = this account is blocked or removed
    .original = the account of this token is blocked or removed
refusal-status-hidden = the rules of { $address } do not show the status to this log-in
refusal-token-data = a token has no data of its own
refusal-status-changed = the status has changed since the page was opened
refusal-save-again = check it, and save again
refusal-no-status = no status is chosen
refusal-choose-status = choose one of the six
refusal-custom = a custom status needs a text
refusal-write-note = write it into the note, then choose Custom
refusal-no-time = the time is missing
refusal-far-day = the end is not within the next twelve months
refusal-choose-time = choose a time, or a duration
refusal-status-ended = the end of the status has passed
refusal-choose-again = choose a status again
refusal-long-search = the search has { $bytes } bytes
refusal-at-most = at most { $limit } are allowed
refusal-example = write for example { $example }
refusal-examples = write for example { $one } or { $other }
refusal-forbidden = your company does not allow forwarding to { $target }
    .original = the tenant does not allow forwards to { $target }
refusal-forbidden-idle = calls are not forwarded to { $targets }, because your company does not allow it
    .original = the tenant does not allow forwards to { $targets }, so they have no effect
refusal-own-target = { $value } is your own number, so the call would come back
    .original = { $value } is an address of the user itself, so the call would come back
refusal-other-target = choose another name or number
    .original = choose another target
refusal-no-target = { $value } is neither a name nor a number
    .original = { $value } is neither a number nor a URI
refusal-no-caller = { $value } is neither a number nor an address
refusal-no-address = { $value } is not an address
refusal-write-callers = write numbers with commas between them, or 030* for all that begin with 030
    .original = write 100, alice@example.com, *@example.com or a pattern as _1XXX
refusal-many-targets = { $value } stands for many numbers
    .original = { $value } stands for many targets
refusal-write-one = write one number or address
refusal-several-targets = { $value } has several numbers, and a call goes to one
    .original = { $value } has several targets, and a call goes to one
refusal-write-one-of = write one of them
refusal-trunk-zero = { $value } has a 0 after its country code
refusal-drop-zero = write { $short } without the 0, or { $number } if the 0 is dialled from abroad too
refusal-range = { $value } is a range of numbers
refusal-no-separators = write one number, without separators if it is { $number }
refusal-ambiguous = { $value } is ambiguous
refusal-number-or-range = it may be one number or a range
refusal-write-range = write { $number } for one number, or both numbers of a range in full with .. between them
refusal-one-or-several = it may be one number or several
refusal-write-list = write { $number } for one number, or { $list } where a list is allowed
refusal-day-or-month = the day or the month may come first
refusal-no-year = { $value } has a date without a year of four digits
refusal-no-date = { $value } has a date that is in no calendar
refusal-dates-reversed = { $value } has dates that end before they begin
refusal-no-end = { $value } has a time without an end
refusal-unknown-word = { $value } has the word { $word }, which is not an English day or month
refusal-duration = { $value } is not a duration
refusal-delay = { $value } is not a time to ring
    .original = { $value } is not a delay
refusal-write-delay = write 1 to 600 seconds
refusal-zone = { $value } is not a time zone
refusal-write-zone = write a continent and a city, such as Europe/Vienna
    .original = write a name of the IANA database, as Europe/Vienna
refusal-summer-time = the time zone { $zone } has no summer time; write a city, such as { $city }
refusal-shadowed = no call goes to { $target } while another forwarding applies at all times
    .original = the forward to { $target } follows one without hours, which applies first; one call has one target, so it has no effect while that one is there
refusal-office-idle = “Available” has its own forwarding, so the office hours do not apply in that status
    .original = the status available has forwards of its own, so the default forward by hours does not apply in it
refusal-hours-over = the hours "{ $hours }" never come again
    .original = the hours "{ $hours }" are over, or are all in `except`
refusal-quiet-idle = do not disturb refuses calls and does not send them to { $target }
refusal-save-quiet = press “Save” under “Do not disturb” to change that
    .original = save the forwards on the page, or set `do_not_disturb.redirects`
refusal-country-code = no caller has the number { $code }; write { $prefix }* for all numbers that begin so
refusal-no-account = there is no account { $address }, or it is blocked; check the spelling, and capitals
refusal-rules-ignored = the call settings of this page have no effect on calls while your phone is off or is connected directly to the phone system; your administrator can change that
    .original = the PBX of { $domain } has not asked Vedette about any call since Vedette started, and sends no call of this user through Vedette, so the forwards have no effect, and do not disturb only with `shares_dnd`; set them at the PBX, or have the PBX ask (docs/calls.md)
refusal-no-link = the link is missing
    .original = there is no URL like https://example.com/alice.ics
refusal-bad-link = { $value } is not a link
    .original = { $value } is not the URL of a web server
refusal-write-link = it looks like https://example.com/alice.ics
    .original = write it as https://example.com/alice.ics, with a host in ASCII (xn--)
refusal-calendar-password = a calendar with a user name and password cannot be read
refusal-secret-link = use the secret link that your calendar offers
    .original = use the secret address that calendar programs offer for this, or send the file
refusal-no-calendar = the link leads to no calendar; use the link for the format iCalendar (.ics)
    .original = this is not a calendar, because the line BEGIN:VCALENDAR is missing: use the address or the export in the format iCalendar (.ics), and keep its line ends (with curl: --data-binary)
refusal-pbx-silent = the phone system did not answer
    .original = the PBX did not answer
refusal-wait = wait, then send it again
refusal-call-forbidden = { $number } cannot be called from this page
    .original = { $number } is not in `calls.allowed` of the PBX's control link
refusal-call-no-phone = the phone system does not know your phone
    .original = no address of this user is an extension with a hint (AMI) or a registered phone (event socket) at the PBX
refusal-call-alias = ask your administrator
    .original = give the account the extension as an alias; with AMI check `ami.contexts`
refusal-call-rate = too many calls were started in the last minute; the next is possible in { $seconds } s
refusal-call-link = the phone system cannot be reached
    .original = the control link of the PBX is down, or has too many open actions
refusal-call-refused = the phone system refuses the call
    .original = the PBX refuses the call
refusal-call-rights = ask your administrator
    .original = check `calls` of the control link; an AMI user needs `write = originate`
refusal-suspended = the service for { $domain } is suspended
refusal-resume = ask your provider to resume it

## Log-in

login-title = Log in
login-expired = Your session has ended. Log in again to continue.
login-with-company = With your company's account
login-company = Your address, or your company
login-single-sign-on = Single sign-on
login-other-account = With another account
login-onward = Continue to the log-in of your company
login-with-password = With a password
login-account = Account
login-password = Password
login-password-hint = Your address or mail address with the password that you have set here, or the user name of your phone with its domain, as { $example }, and its password. A password that only the phone system knows does not work here. If neither works, ask your administrator for an invitation.
login-with-token = With a token
login-token = Token
login-token-hint = For operators, reception desks and wallboards.
login-token-button = Log in with the token
login-token-wrong = This token is wrong.
login-token-ended = This token is wrong, was revoked or has ended.
login-too-many = There were too many wrong attempts. Wait for a minute, then try again.
login-out-here = Logged out in this browser only
login-out-here-text = This browser is logged out. The presence servers did not record that, so a copy of its cookie may stay valid until the session expires.
login-new-password = New password
login-new-password-length = at least 12 characters
login-new-password-again = New password again
login-new-password-hint = It is for these pages only. Your phone keeps its password.

## Invitation

invitation-title = Invitation
invitation-welcome = Welcome
invitation-welcome-name = Welcome, { $name }
invitation-lead = These pages show your status and where your calls go. The invitation works once.
invitation-company = Use your company's account
invitation-company-hint = The account with which you log in there becomes your log-in for { $address }. You need no new password.
invitation-password = Set a password
invitation-or-password = Or set a password
invitation-button = Set the password and log in
invitation-gone = This invitation is not valid
invitation-gone-text = It was used, replaced or withdrawn, is older than 7 days, or the link is not complete. If you have used it, log in. Otherwise ask your administrator for a new invitation.

## Account

account-lead = You are logged in as { $address }, with the role { $role }.
account-role-user = user
account-role-reception = reception
account-role-administrator = administrator
account-sessions = Sessions
account-since = Since
account-session = From { $origin }, by { $how }
account-by-password = password
account-by-phone = phone's password
account-by-invitation = invitation
account-by-single-sign-on = single sign-on
account-this-browser = This browser
account-end = End
account-sessions-hint = A session ends by itself after 12 hours.
account-end-others = End all other sessions
account-present-password = Present password
account-change-password = Change the password
account-no-password = You have no password for these pages. To set one, ask your administrator for an invitation.
account-data = Your data
account-export = Download everything that is stored about you
account-password-changed = The password is changed, and your other sessions have ended.
account-session-ended = The session has ended.
account-sessions-ended = Your other sessions have ended.

## Refusals of log-ins

refusal-login-wrong = the account or the password is wrong
refusal-login-check-both = check both
refusal-login-missing = the account or the password is missing
refusal-login-write-both = write both
refusal-login-other-domain = in another domain than { $domain }, write the account with its domain
refusal-login-length = the new password has { $length } characters
refusal-login-needed-length = it needs { $least } to { $most }
refusal-login-monotonous = the new password has fewer than { $least } different characters
refusal-login-is-name = the new password is your name or your address
refusal-login-choose-another = choose another one, such as a few words
refusal-login-differ = the two new passwords differ
refusal-login-twice = write the same password twice
refusal-login-present-wrong = the present password is wrong
refusal-login-not-of-phone = write that of these pages, not that of your phone
refusal-login-invitation-gone = the invitation was used, was replaced by a newer one, is older than 7 days, or has ended with the rights of its maker
refusal-login-new-invitation = log in, or ask your administrator for a new invitation
refusal-login-blocked = you are blocked, or your address has no account for phones
refusal-login-ask = ask your administrator
refusal-login-overloaded = too many log-ins are being checked
refusal-login-in-seconds = try again in a few seconds
refusal-login-no-issuer = single sign-on is not set up for this name
refusal-login-ambiguous = this mail address does not identify your company
refusal-login-name-company = write your address or the name of your company, or log in with a password
refusal-login-unmatched = the answer of the provider belongs to no log-in that this browser began in the last 10 minutes
refusal-login-begin-again = begin the log-in again
refusal-login-provider = single sign-on failed
refusal-login-try-again = try again
refusal-login-show-text = if that fails too, show this text to your administrator
refusal-login-unverified = the provider knows you, but names no verified mail address
refusal-login-mail-unknown = the provider knows you as { $mail }, but no person of the directory has this mail address, or several have it
refusal-login-person-bound = the person with the mail address { $mail } logs in with another account of the provider
refusal-login-ask-invitation = ask your administrator for an invitation
refusal-login-identity-taken = this account of the provider belongs to another person
refusal-login-other-account = log in there with another account, or ask your administrator
refusal-login-cancelled = the log-in was cancelled or refused at the provider
refusal-login-refused = the provider refused the log-in ({ $code })
refusal-login-try-or-ask = try again, or ask your administrator
refusal-login-changed = the account or its invitation was changed at the same time
refusal-login-no-phone-password = your company does not accept the password of a phone here
refusal-login-phone-password-closed = another person may have this extension, so its phone password is not accepted here
refusal-login-ask-to-allow = use your password of these pages, or ask an administrator or your provider to allow it
refusal-login-use-password = use your password of these pages, or ask your administrator for an invitation
refusal-login-no-passwords = your company accepts no passwords here
refusal-login-use-single-sign-on = use single sign-on
refusal-login-token = a token has no account
refusal-login-wrong-of-phone = the user name or the password is wrong

## The frame and the menu

frame-suspended = The service for this customer is suspended: statuses are unknown, and log-ins, invitations and connections do not work. Nothing is deleted.
frame-skip = Skip to the content
frame-menu = Pages
frame-account = Account
frame-log-in = Log in
frame-log-out = Log out
menu-status = My status
menu-colleagues = Colleagues
menu-customers = Customers
menu-people = People
menu-telephony = Telephony
menu-integrations = Integrations
menu-company = Company
menu-audit = Audit log
menu-system = System

## Colleagues

colleagues-search = Search
colleagues-search-hint = Search by name, number or department
colleagues-department = Department
colleagues-all-departments = All departments
colleagues-status = Status
colleagues-any-status = Any status
colleagues-count = { $count ->
    [one] 1 person
   *[other] { $count } people
    }
colleagues-range = { $first } to { $last } of { $count } people
colleagues-dense = Compact
colleagues-calls = Waiting calls
colleagues-no-calls = Calls that ring or are parked appear here.
colleagues-partial = Calls of people who are not on this page may be missing.
colleagues-all-ringing = Show everybody whose phone rings
colleagues-favourites = Favourites
colleagues-everybody = Everybody
colleagues-no-department = No department
colleagues-no-match = Nobody matches the search.
colleagues-past-end = This page is past the end of the list.
colleagues-none = The directory has no people whom you may see. An administrator adds or imports them.
colleagues-change-list = Change the list { $list }
colleagues-lists = Open or add a list of people
colleagues-more = More people
colleagues-previous = Previous page
colleagues-next = Next page
colleagues-several = Change the status of several people
colleagues-choose = Choose { $name }
colleagues-all-shown = All shown
colleagues-new-status = New status
colleagues-apply = Apply to the chosen
colleagues-several-saved = Saved. Phones show it at once.
colleagues-key-search = search
colleagues-key-open = open the best match
colleagues-key-move = move
colleagues-key-back = back
colleagues-announce = Announce changes to screen readers

## The details of a colleague

colleagues-close = Close
colleagues-all = All colleagues
colleagues-call = Call
colleagues-cannot-call = The phone system cannot start or pick up this call for you. Check that your phone is connected.
colleagues-dial = Dial
colleagues-pick-up = Pick up
colleagues-pick-up-any = Pick up any of the calls
colleagues-take = Take the call
colleagues-favour = Add to favourites
colleagues-unfavour = Remove from favourites
colleagues-settings = Forwards and phones
colleagues-set = Set the status
colleagues-note = Note
colleagues-note-hint = is saved with a status
colleagues-note-example = At a customer
colleagues-saved = Saved. Colleagues see the status above; a call and do not disturb come first.
colleagues-calling = The phone system calls your phone, if that is connected. Answer it, and the number is dialled.
colleagues-several-ring = Several calls ring here. The phone system chooses which call you pick up.
colleagues-picking-up = The phone system calls your phone, if that is connected. Answer it to take the call.
refusal-colleague-hidden = { $who } is not among the people whom you may see
refusal-colleague-search = search among the colleagues
refusal-colleague-changed = { $who } has changed from { $old } to { $new }, so nothing was done
refusal-colleague-repeat = repeat it if you mean this person
refusal-colleague-silent = the phone no longer rings
refusal-colleague-call = call the person instead
refusal-colleague-favourites = { $value } favourites are more than a browser keeps
refusal-colleague-remove = remove a favourite first
refusal-colleague-chosen = { $value } people are chosen
refusal-colleague-mark = mark 1 to { $value } people
refusal-colleague-missing = some presence servers do not answer, so people with this status may be missing
refusal-colleague-many = these are more people than the { $value } that are shown at most
refusal-colleague-fewer = name fewer people, or use the page of colleagues, which has all of them

## Tiles

tile-forwarded = forwarded
tile-withheld = Number withheld
tile-agent = In queue { $queues }
tile-agent-paused = Paused
tile-agent-paused-for = Paused: { $reason }
tile-held = On hold
tile-free = Free
tile-other = Other status
tile-unknown = Unknown
tile-pending = not allowed yet
tile-hidden = not visible
tile-foreign = no such person
tile-unreachable = no connection
tile-awaited = no answer yet
tile-too-many = too many open boards

## The wallboard

wall-title = Wallboard
wall-search-hint = Search names, statuses, notes
wall-people = People
wall-parking = Parking slots
wall-full = Full screen
wall-other = Other people
wall-unknown = Not shown, because no single person has this name:
wall-hidden = Not shown, because you may not see them:
wall-choose = Choose who is on the board
wall-lists = People and lists
wall-hint = Write extensions, names or lists, separated by commas, or choose a department. Keep the board as a bookmark.
wall-show = Show the board
wall-everybody = Show everybody

## Live pages

script-since = since { $time }
script-until = until { $time }
script-parked = Parked
script-parked-at = Parked on { $name }
script-rings-at = Ringing at { $name }
script-more = and { $number } more
script-lost = No connection. This is the state of { $time }.
script-outdated = The presence servers do not answer. The page may be outdated.
script-pbx-down = There is no connection to the phone system. Calls may be missing here, and statuses may be wrong.
script-retry = No connection. Try again.

## Refusals of forms, calls and lists

refusal-as-person = log in as a person
refusal-nothing-chosen = nothing is chosen
refusal-use-buttons = use the buttons of the page
refusal-session-unknown = the session is unknown
refusal-session-ended = the session has ended; log in again
refusal-stream-login = the stream needs a log-in
refusal-challenge = the password cannot be checked at present
    .original = no manager accepts an answer to its challenge
refusal-bad-invitation = the invitation is not valid
refusal-provider-silent = the provider did not answer in time
refusal-not-served = the domain { $domain } is not served here
refusal-check-address = check the address
    .original = check the URI and its domain
refusal-ask-administrator = ask your administrator
    .original = ask an administrator of the tenant, or an operator
refusal-upgrade = this needs a finished upgrade of the servers
    .original = finish the upgrade with `vedette ctl upgrade finish`
refusal-remove-unneeded = remove what is no longer needed, then send it again
refusal-slow-down = slow down, or close what is no longer needed
refusal-check-password = check the password; retry in { $seconds } s
refusal-changed-by-others = the document is being changed by others
refusal-no-leader = the servers take no changes at present; nothing was done
    .original = no leader takes the request; nothing was done
refusal-restarting = the server is starting or stopping
    .original = this manager is starting or stopping
refusal-no-majority = this manager does not reach a majority of the managers that hold this data
refusal-leaderless = the managers that hold this data have no leader, so a majority of them may be down
refusal-overloaded = the server is overloaded
    .original = this manager has too many waiting requests (`limits.pending`)
refusal-billing = billing does not answer
refusal-long-note = the note has { $bytes } bytes
refusal-limit = the limit is { $limit }
refusal-at-most-bytes = at most { $limit } bytes are allowed
refusal-other-account = { $address } is an alias of another account by now
refusal-customer-suspended = the service for this customer is suspended
refusal-token-phone = a token has no phone
refusal-other-pbx = the person has another phone system
    .original = the person has the PBX of another domain
refusal-dial = dial the number at your phone
refusal-dial-or-add = dial it at the phone, or have it added
refusal-no-calls = the phone system starts no calls from this page
    .original = the PBX of this domain has no `ami.calls` or `event_socket.calls`
refusal-no-pickup = calls cannot be picked up from this page
    .original = the control link of the PBX has no `calls.pickup`
refusal-enable-calls = ask your administrator
    .original = enable it in the settings of the PBX
refusal-not-watching = { $user } may not watch { $other }
refusal-list-follows-directory = { $list } follows the directory
refusal-change-people-there = change the people there
refusal-stored-list-unread = the stored list cannot be read: { $reason }
refusal-list-unchanged = the list would stay the same
refusal-change-list = add people who are not in it, or remove people who are
refusal-foreign-list = { $address } is a list of another domain
refusal-own-list = name its people, or a list of your own domain
refusal-no-people = { $value } has no people
refusal-name-department = name a department of the directory
refusal-name-foreign-department = name a department of the directory, as department.NAME@DOMAIN if it is in another domain
refusal-unknown-name = { $value } is no person, list or department
refusal-spelling-or-address = check the spelling, or write { $address } if that is an address without an account
refusal-no-single-person = no single person has the name { $name }
refusal-write-domain = write the address with its domain
refusal-lists-unread = the managers cannot read the lists at present
refusal-live-pages = this server has reached its limit of live pages and streams of states
refusal-large-rules = the call rules have { $bytes } bytes, more than { $limit }
refusal-remove-some = remove some of them
refusal-reverse-zone = the time zone { $zone } has the reverse sign of its offset from UTC, and no summer time; write a city
refusal-every-day = { $times } applies on every day; for the days of "{ $days }" only, write a comma in place of the semicolon
refusal-list-as-caller = { $list } is a list, which does not stand for its members here; name them
refusal-other-domain = { $other } is another domain than { $domain }; check the spelling
refusal-domain-spelling = check the spelling
    .original = check its spelling, or add it to `domains`
refusal-only-domain = the domain { $domain } is not served here; use { $other }
refusal-wrong-passwords = too many wrong passwords from this address; wait for a minute
refusal-renumbered = this extension is being changed or removed
    .original = the holder of an address in the request is being erased or renumbered
refusal-doubt = no account of this name is known
    .original = it may be { $meaning }, and no account of this name is known
refusal-write-doubted = write commas between names, or { $address } for one user
    .original = write { $spelling } for that, or { $address } for one user

## Refusals of calendars

refusal-calendar-file = the options of a calendar that was sent as a file change only with the file; send it again, or write an address here
refusal-server-answers = the server answers { $status }
refusal-no-connection = no connection or no answer
refusal-slow-server = no complete answer within { $seconds } s
refusal-no-host = the host has no address
refusal-private-host = the host has no public address
refusal-private-address = the address { $address } is not public; only an operator can permit its network
refusal-calendar-networks = the setting manager.calendar_networks lists the permitted private networks
    .original = `manager.calendar_networks` lists the permitted private networks
refusal-calendar-owner = declined meetings count too, because your mail address is unknown; ask your administrator
    .original = the owner is unknown, so declined meetings count too; set `owner`, or the person's mail address

## Refusals of typed addresses, numbers and patterns

refusal-write-address = write an address such as { $example }
refusal-address-like = { $value } is not an address such as { $example }
refusal-no-user = the user is missing
refusal-no-at = it needs a user and a domain with an @ between them
refusal-double-at = { $value } has @ twice in a row
refusal-two-ats = it has more than one @, and one in the user is written %40
refusal-bad-domain = the domain is missing or holds more than letters, digits, hyphens and dots
refusal-several-users = { $value } stands for several users
refusal-address-or-domain = write one address, or a domain as @example.com
refusal-whole-domain = { $value } is a whole domain
refusal-one-address = write one address, such as { $example }
refusal-no-tel = { $value } is not a tel URI
refusal-no-sip = { $value } is not a SIP URI
refusal-escape = { $value } has letters that a URI must escape; write é as %C3%A9
refusal-headers = { $value } has headers or a method, which a call must not get; remove them
refusal-unknown-callers = { $value } stands for unknown callers, who are on no list
refusal-write-prefix = write * for every caller, 12* for a prefix, or a number
refusal-no-prefix = { $value } is neither the number of a caller nor a prefix
refusal-write-caller = write 100, sip:alice@example.com or a pattern as _1XXX
refusal-dropped-digits = { $value } is a number whose last digits a spreadsheet has dropped
refusal-cell-as-text = format the cell as text, and write the number again
refusal-bad-range = { $value } is a range whose last number is not the higher one, or has another length
refusal-full-range = write both numbers in full, as in 101..110, and one range for each length
refusal-write-number-or-range = write { $number } for one number, or { $range } for the range
refusal-long-range = { $value } has more than { $limit } numbers
refusal-shorter-range = write a shorter range
refusal-only-country = { $value } is a country code without a number
refusal-no-spaces = write the number in quotes, or without spaces
refusal-pattern-here = { $value } is a pattern, and only single users can be named here
refusal-range-like = write a range such as 100..199
refusal-wildcard-here = { $value } has a wildcard, and only single users can be named here
refusal-their-addresses = write their addresses
refusal-scheme = its scheme is not sip:, sips: or pres:
refusal-slashes = the two slashes belong to web addresses
refusal-number-domain = a telephone number needs a domain
refusal-pattern-end = { $value } has characters after . or !, which end a pattern; remove them, or write [.] or [!]
refusal-pattern-empty = { $value } is empty; write for example _2XX
refusal-pattern-long = { $value } describes more than 64 characters; end it earlier with . or !
refusal-empty-brackets = { $value } has empty brackets; write the digits in them, as [1-5]
refusal-pattern-characters = { $value } has characters that no number has; write digits, X, Z, N, [1-5], . and !
refusal-open-bracket = { $value } has [ without ]
refusal-like-pattern = { $value } looks like a pattern
refusal-pattern-or-digits = write _ before a pattern, as in _1XX, or a number with digits only
refusal-user-or-range = it may be one user, or a range or pattern
refusal-range-without-domain = write a range without the domain, or { $address } for one user
refusal-wildcard-domain = { $value } has a wildcard in its domain
refusal-each-domain = write each domain, as *@example.com
refusal-no-domain = { $value } has no valid domain
refusal-several-patterns = it may be one pattern or several
refusal-one-pattern = write one pattern without spaces, or commas between several
refusal-pattern-star = { $value } ends with *, which a pattern takes as a key
refusal-write-star = write ! instead, or [*]
refusal-wildcard-part = { $value } has a wildcard in a part of an address
refusal-domain-or-pattern = write *@example.com for a domain, or a pattern such as _1XX without a domain

## Refusals of typed hours

refusal-several-hours = { $value } has several hours
refusal-open-begin = { $value } has a begin without an end
refusal-last-day = write the last day too, as in 2027-01-04 - 2099-12-31
refusal-never-holds = { $value } never holds, because none of its dates is on one of its days
refusal-semicolon = write ; between dates and days that each apply
refusal-open-dates = { $value } has a range of dates without an end
refusal-open-days = { $value } has a range of days without an end
refusal-mixed-span = { $value } has a span that does not lead from one day to another day, or date to date
refusal-span-time = { $value } has a span whose last day is without a time
refusal-span-reversed = { $value } has a span that does not end after it begins
refusal-begin-noon = it may begin before or after noon
refusal-end-noon = it may end after noon, or on the next morning
refusal-noon = it may be before or after noon
refusal-write-either = write { $one } or { $other }
refusal-one-am = { $value } has am or pm at only one of two times
refusal-same-times = { $value } has times that begin when they end
refusal-together = its dates, days and times may belong together or each apply
refusal-write-order = write dates before days before times if they belong together, and ; between them if each applies
refusal-am-hour = { $value } has an hour that is not from 1 to 12 before am or pm
refusal-bad-time = { $value } has a time that is not from 00:00 to 24:00
refusal-stray-number = { $value } has { $number }, which is neither a date nor a time
refusal-stray-sign = { $value } has { $sign } where a date, a day or a time must be
refusal-only-month = { $value } has a month without a day
refusal-large-number = { $value } has a number that is too large
