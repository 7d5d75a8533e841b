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
me-calendar-guessed-owner = The calendar probably belongs to { $address }. Meetings that this address has declined do not count.
me-calendar-guessed-zone = Times without a zone are read in the time zone { $zone }.
me-calendar-cut = Meetings from { $day } on are missing. Send the file again, or connect a link.
me-calendar-run-out = the stored meetings are over.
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
# Marks English words that have no `refusal-` text. It may follow a colon. In another language write for example “{ $text }” (message for your administrator)
error-untranslated = { $text }
error-other = This did not work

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
login-account-hint = Your mail address, or an address such as { $example }
login-no-password = No password yet, or forgotten? Ask your administrator.
login-with-token = Use a token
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
colleagues-note-hint = alone, or with a status
colleagues-note-example = At a customer
colleagues-save-note = Save only the note
colleagues-saved = Saved.
colleagues-note-saved = Saved. The status stays as it is. To remove the note, save an empty note.
colleagues-quiet-ended = Saved. This status ends do not disturb, unless only the phone system can end it. A note alone would have kept it.
colleagues-calling = The phone system calls your phone, if that is connected. Answer it, and the number is dialled.
colleagues-several-ring = Several calls ring here. The phone system chooses which call you pick up.
colleagues-picking-up = The phone system calls your phone, if that is connected. Answer it to take the call.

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
script-pbx-down = There is no connection to the phone system. The status of its phones is unknown, and calls are missing here.
script-retry = No connection. Try again.

## Clauses of refusals and warnings, without a full stop. An empty text drops a remedy that only a program can follow.

refusal-send-again = {""}
refusal-see-calls = {""}
refusal-see-calendars = {""}
refusal-not-opened = this log-in does not open { $address }
refusal-not-opened-all = this log-in does not open every address
refusal-not-opened-histories = this log-in does not open these histories
refusal-opens-only = this log-in opens only { $path }
refusal-token-ended = this log-in was revoked or has ended
refusal-not-acting = this log-in may not act for { $address }
refusal-account-ended = this account is blocked or removed
refusal-forbidden = your company does not allow forwarding to { $target }
refusal-forbidden-idle = calls are not forwarded to { $targets }, because your company does not allow it
refusal-own-target = { $value } is your own number, so the call would come back
refusal-other-target = choose another name or number
refusal-no-target = { $value } is neither a name nor a number
refusal-write-callers = write numbers with commas between them, or 030* for all that begin with 030
refusal-many-targets = { $value } stands for many numbers
refusal-several-targets = { $value } has several numbers, and a call goes to one
refusal-delay = { $value } is not a time to ring
refusal-write-zone = write a continent and a city, such as Europe/Vienna
refusal-shadowed = no call goes to { $target } while another forwarding applies at all times
refusal-voicemail-first = the forwarding to { $target } waits 20 seconds, but FreePBX's voicemail usually answers after 15; let it ring for fewer seconds than the phone system does
refusal-office-idle = “Available” has its own forwarding, so the office hours do not apply in that status
refusal-hours-over = the hours "{ $hours }" never come again
refusal-save-quiet = press “Save” under “Do not disturb” to change that
refusal-rules-ignored = the call settings of this page have no effect on calls while your phone is off or is connected directly to the phone system; your administrator can change that
refusal-no-link = the link is missing
refusal-bad-link = { $value } is not a link
refusal-write-link = it looks like https://example.com/alice.ics
refusal-secret-link = use the secret link that your calendar offers
refusal-no-calendar = the link leads to no calendar; use the link for the format iCalendar (.ics)
refusal-pbx-silent = the phone system did not answer
refusal-call-forbidden = { $number } cannot be called from this page
refusal-call-no-phone = the phone system does not know your phone
refusal-call-alias = ask your administrator
refusal-call-link = the phone system cannot be reached
refusal-call-refused = the phone system refuses the call
refusal-call-rights = ask your administrator
refusal-challenge = the password cannot be checked at present
refusal-check-address = check the address
refusal-ask-administrator = ask your administrator
refusal-upgrade = this needs a finished upgrade of the servers
refusal-no-majority = the server does not keep up, or does not reach the other servers
refusal-no-leader = the servers take no changes at present; nothing was done
refusal-restarting = the server is starting or stopping
refusal-overloaded = the server is overloaded
refusal-other-pbx = the person has another phone system
refusal-no-calls = the phone system starts no calls from this page
refusal-no-pickup = calls cannot be picked up from this page
refusal-enable-calls = ask your administrator
refusal-domain-spelling = check the spelling
refusal-renumbered = this extension is being changed or removed
refusal-doubt = no account of this name is known
refusal-write-doubted = write commas between names, or { $address } for one user
refusal-calendar-networks = the setting manager.calendar_networks lists the permitted private networks
refusal-calendar-owner = declined meetings count too, because your mail address is unknown; ask your administrator
refusal-pattern-end = { $value } has characters after . or !, which end a pattern; remove them, or write [.] or [!]
refusal-pattern-empty = { $value } is empty; write for example _2XX
refusal-pattern-long = { $value } describes more than 64 characters; end it earlier with . or !
refusal-empty-brackets = { $value } has empty brackets; write the digits in them, as [1-5]
refusal-pattern-characters = { $value } has characters that no number has; write digits, X, Z, N, [1-5], . and !
# The text of the fault in a pattern has the remedy too.
refusal-pattern-remedy = {""}
