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
me-call-link-down = Right now, there is no connection to the phone system, so the status of your phone is unknown. Calls do not depend on this connection, but a do not disturb at the phone system may stay on.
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
colleagues-cannot-call = The phone system cannot start or pick up this call for you. Your phone or the phone system may not be connected.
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
colleagues-note-hidden = Saved, but the note shows only later: a phone or a program has set the present status with its own note. To show yours now, save it with a status.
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
refusal-bad-person-address = this is not one extension or address, such as 101 or anna
refusal-use-domain = use a domain for which you are logged in
refusal-merge-two-users = your company's user directory, such as Entra or Okta, has a user for each of the two entries
refusal-bad-extension = the new extension is not one number or address, such as 101 or anna
refusal-rule-handles = the rule { $rule } still decides about { $watcher }
refusal-maybe-listed-twice = people without a number stand beside numbers without a person, so some may be listed twice; pair them on the page People
refusal-columns-alike = { $one } and { $other } are chosen with the same meaning
# A page shows no names of settings.
refusal-setting = {""}
refusal-pbx-wrong-channel = the caller's phone { $channel } is in no hint of the PBX, whose phones have names such as { $phone }; correct "The caller's phone"

## Administration: the tabs, and the words of several pages

admin-tab-directory = Directory
admin-tab-import = Import
admin-tab-invitations = Invitations
admin-tab-chart = Day and week
admin-tab-pbx = Phone system
admin-tab-lists = Lists
admin-tab-rules = Visibility
admin-tab-why = Who sees what
admin-tab-subscriptions = Subscriptions
admin-tab-connectors = Connectors
admin-tab-login = Log-in
admin-tab-scim = Directory sync
admin-tab-tokens = Tokens
admin-tab-overview = Overview
admin-tab-cluster = Cluster
admin-tabs = Pages of this section
admin-save = Save
admin-cancel = Cancel
admin-name = Name
admin-person = Person
admin-saved = Saved.
admin-domain = Domain
admin-show = Show
admin-department = Department
admin-mail = Mail address
admin-extension = Extension
admin-number = Number
admin-no-number = no number
admin-role = Role
admin-has-left = has left
admin-of-domain = { $title } of { $domain }

## Administration: the notice after a change

admin-done-removed = Removed.
admin-done-revoked = The token is revoked, and every server refuses it.
admin-done-logged-out = Logged out.
admin-done-reset = The log-in is reset, and all sessions have ended. Send a new invitation.
admin-done-erased = The person is erased. The address is free for the next holder.
admin-done-at-pbx = The person is erased. Remove the extension from the PBX too, or the next holder finds its later calls.
admin-done-erasing = The person is being erased. The address is free when the person has left this list.
admin-done-returning = The data of the person is erased, but the accounts file or billing still has the account, so the person will return. Remove the account there.
admin-done-unchecked = The person is erased, but billing did not answer. If it has the account, the person will return.
admin-done-renumbered = The extension is changed. Give the phone its new number and a new password, here or where its account is kept; after a swap, both phones.
admin-done-merged = The two entries are one person now.

## Administration: clauses of refusals, without a full stop

admin-no-single-person = { $name } is not the name of exactly one person
admin-write-extension = write the extension or the address
admin-no-zone = { $value } is no time zone
admin-write-zone = write one such as Europe/Vienna
admin-no-date = { $value } is no date
admin-write-date = write one such as 2026-03-01
# In the next three texts, $what is an English word, such as list, connector, person, department or domain.
admin-taken = there is a { $what } { $name } already
admin-taken-remedy = choose another name, or open that { $what }
admin-missing = there is no { $what } { $name }
admin-missing-cause = it may have been removed
admin-outdated = nothing was saved, because this entry has been changed or removed since the page was opened
admin-outdated-remedy = open the entry again, and repeat your change

## Administration: the list of people

admin-people-questions = { $count ->
    [one] 1 open question
   *[other] { $count } open questions
    }
admin-people-unpaired = { $count } without a number
admin-people-search-hint = Name, number or mail address
admin-person-new = Add a person
admin-people-none = There are no people yet
admin-people-none-hint = Bring them in from a staff list or the phone system, or let Entra or Okta keep them up to date.
admin-import-title = Import people
admin-people-sync = Set up directory sync
admin-people-phone = Phone
admin-people-login = Log-in
admin-people-question = open question
admin-people-other-number = other number reported
admin-people-registered = registered
admin-people-pages = Pages of people
admin-people-previous = Previous
admin-people-next = Next
admin-people-range = { $first } to { $last } of { $count }
admin-people-doubles = Pair people without a number
admin-people-erasing = being erased
admin-people-blocked = blocked
admin-people-single-sign-on = Single sign-on
admin-people-own-password = Own password
admin-people-invited = Invited
admin-people-phone-password = Phone password
admin-people-no-login = Not set up

## Administration: one person

admin-person-unapplied = Your user directory has the number { $number } for this person. It is not applied, because the numbers come from the phone system or the accounts, or a colleague has it.
admin-person-uses-issuer = The person uses single sign-on at { $issuer }.
admin-person-end-session = End the session from { $origin } of { $time }
admin-person-session = From { $origin }
admin-person-status = Status and forwards
admin-person-erasing = This person is being erased.
admin-person-no-account = The provider has no account for this person any more.
admin-person-not-listed = The staff list, the directory sync or the phone system does not have this person any more.
admin-person-hidden = Colleagues do not see the person, whose data stays until it is erased.
admin-person-returns = An import that has the person brings the person back.
admin-person-question = A question about this person is open, so the phone password may not open these pages.
admin-person-answer = Answer it
admin-person-closed = Another person may have the phone password of this extension, so it does not open these pages: change the password, or make sure that only this person has it.
admin-person-allow = Allow the phone password again
admin-person-details = Details
admin-person-supplied = The provider's account for this person replaces the name, department, mail address and numbers, as far as it has them.
admin-person-synced = Change the name, department and mail address in your user directory. The directory sync replaces them here.
admin-person-numbers = Other numbers
admin-person-numbers-hint = such as the direct line, with commas
admin-person-confirm-own = This is you. Give up your own access to the administration?
admin-person-user = User
admin-person-reception = Reception
admin-person-administrator = Administrator
admin-person-keep-password = leave empty to keep it
admin-person-password-hint = the SIP password, unless the phone system checks it
admin-person-ends-invitations = A block or a lower role ends the open invitations that this administrator has made. Send them again afterwards.
admin-person-blocked = Blocked
admin-person-blocked-hint = no log-in and no forwards; to stop calls, block the extension at the phone system too
admin-person-blocked-provider = no log-in; the provider blocks phones and changes their passwords
admin-person-more = More settings for phones
admin-person-user-name = User name in the phone
admin-person-user-name-hint = if it is not the extension
admin-person-is-pbx = This is a phone system, which may report everybody's calls
admin-person-remove-password = Remove the phone password
admin-person-add = Add the person
admin-person-login = Log-in to the pages
admin-person-cannot-log-in = The person cannot log in.
admin-person-has-password = The person has set a password.
admin-person-has-phone-password = The person has only the phone password.
admin-person-no-login = The person has not set up a log-in yet.
admin-person-invite = Make an invitation link
admin-person-confirm-reset = Reset the log-in? The person is logged out and needs a new invitation.
admin-person-reset = Reset the log-in
admin-person-reset-hint = A reset logs the person out, and forgets the password of the pages and the single sign-on. Phones keep working.
admin-person-sessions = Logged in
admin-person-no-sessions = The person is not logged in anywhere.
admin-person-end-sessions = End all sessions
admin-person-phones = Extension and phones
admin-person-no-phones = No phone is registered.
admin-person-renumber = Change the extension
admin-person-new-extension = New extension
admin-person-swap = Swap with the person who has it
admin-person-renumber-hint = Role, log-in, forwards and places in lists go along. The history of both extensions is deleted, the person is logged out, and the phone needs a new password.
admin-person-move = Move to this extension
admin-person-twice = Listed twice?
admin-person-other-entry = The other entry of this person
admin-person-other-entry-hint = its number, name or mail address
admin-person-preview-merge = Preview the merge
admin-person-data = Data
admin-person-data-hint = The export has everything that is stored about the person. An erasure removes it, and frees the extension.
admin-person-export = Export the data
admin-person-erase = Erase the person…
admin-person-invited = Send this link to the person. It works once, within 7 days, and is not shown again.
admin-person-other-holder = { $address } has another holder than when the page was opened
admin-person-changed = { $address } has been changed since the page was opened
admin-person-open-again = open the person again; nothing was changed

## Administration: merging and erasing

admin-merge-this = This entry
admin-merge-other = The other entry
admin-merge-after = After the merge
admin-merge-other-holder = { $address } has another holder than in the preview
admin-merge-read-again = read the preview again; nothing was changed
admin-merge-title = Merge { $address }
admin-merge-heading = Are these two entries one person?
admin-merge-entry = Entry
admin-merge-address = Address
admin-merge-stays = { $kept } stays, with its phones and its history. The role is { $role }.
admin-merge-moves = Rules, forwards, contacts and the calendar of { $former } move there. Where both entries have one of these, that of { $former } is kept.
admin-merge-colleagues = Colleagues' rules and lists that name { $former } then name { $kept }; a colleague who allows one entry and blocks the other then allows the person. The entry keeps one id of each source.
admin-merge-frees = { $former } becomes free, and its status, its note and its history are deleted. A row with only that address would add it again. The sessions of both entries end.
admin-merge-two-logins = Both entries have a log-in; that of { $former } is kept.
admin-merge-phone = The phone of { $former } loses its account.
admin-merge-closed = The phone password of { $kept } does not open the pages until it is changed or allowed.
admin-merge-blocked = One entry is blocked, so the person is blocked.
admin-merge-final = A merge cannot be undone.
admin-merge-button = Merge the entries
admin-erase-title = Erase { $address }
admin-erase-heading = Erase { $name }?
admin-erase-returns = The provider still has an account for this person, which will bring the person back without the erased data. If the person leaves, have that account removed first.
admin-erase-effect = This removes everything of { $address }: status, rules, forwards, messages, calendar, history, sessions and places in lists. It cannot be undone.
admin-erase-button = Erase the person
admin-erase-export = Export the data first

## Administration: people who are listed twice

admin-pairs-nothing = There is nothing to pair. People without a number: { $count }.
admin-pairs-people = People without a number: { $count }
admin-pairs-hint = Numbers without a person: { $count }. The phone system may spell a name differently than your staff list. Check each suggestion, or enter the person's number. A person with a role gets no suggestion. Leave out the people who have no phone.
admin-pairs-wrong-number = { $number } is no number without a person.
admin-pairs-number-of = Number of { $name }
admin-pairs-first = The first { $count } are shown. Further people follow when these are merged, and each person's page can merge too.
admin-pairs-entry = Entry of the number
admin-pairs-same = Same person
admin-pairs-no-suggestion = no suggestion; enter the number
admin-pairs-merge = Merge
admin-pairs-entries = Numbers without a person
admin-pairs-effect = The number stays, with its phones and its history, and gets the log-ins of both entries and the higher role. A merge cannot be undone.
admin-pairs-merge-ticked = Merge the ticked people
admin-pairs-merge-all = Merge all who have a number here
admin-pairs-shared = Shared mail addresses
admin-pairs-shared-hint = Log-ins and Teams use a mail address only for the one person who logs in with it. Give the others their own addresses, or merge the entries of one person.
admin-pairs-unchecked = nothing is merged yet
admin-pairs-check = check the names in the column “Entry of the number”, and merge again
admin-pairs-merged = Pairs merged: { $count }.

## Administration: invitations

admin-invitations-undecided = Left out, because the extension may have gone to another person: { $count }.
admin-invitations-without-mail = People without a mail address: { $count }. They are in the file too, for a printed letter.
admin-invitations-limit = A file has at most { $count } people. Download again for the next ones.
admin-invitations-lead = Each person of the company gets a link with which to set a password or to connect the company's account.
admin-invitations-uninvited = Not invited
admin-invitations-with-login = Have a log-in
admin-invitations-decide = Decide who has it
admin-invitations-none = No person needs an invitation. For a forgotten password, invite the person from the list of people.
admin-invitations-many = Invite many people at once
admin-invitations-file = You get a file with names, mail addresses and links, for a mail merge in Word, Outlook or Thunderbird. No mail is sent from here.
admin-invitations-whom = Whom
admin-invitations-again = Include those who are invited already. Their earlier links stop working.
admin-invitations-hint = A link works once, for 7 days, and opens that person's pages. Delete the file after sending.
admin-invitations-button = Invite and download the file
admin-invitations-all-invited = all these people have a log-in or an open invitation
admin-invitations-include = to replace lost links, include those who are invited already

## Administration: the import

admin-import-questions = Open questions
admin-import-preview = Preview of the import
admin-import-waiting = Changes that wait for a decision
admin-import-source = Where are your people listed?
admin-import-from-file = A file
admin-import-from-file-hint = Excel, CSV, or an export
admin-import-from-accounts = The accounts
admin-import-from-accounts-hint = that your provider has set up
admin-import-from-pbx = The phone system
admin-import-from-pbx-hint = its extensions and names
admin-import-file = File
admin-import-domain-hint = of the extensions
admin-import-complete = The list has everybody: show who is missing
admin-import-show-preview = Show the preview
admin-import-hint = Exports of Microsoft 365, Entra, Google, Outlook and common phone systems work as they are. In a list of your own, the first line names the columns, such as Extension, Name, Department and Email. Nothing changes before you have seen the preview.
admin-import-not-yet = Nothing is imported yet, because the preview has changed or needs your answer. Check it, then import.
admin-import-done = The import is complete: { $summary }.
# Clauses of refusals, without a full stop.
admin-import-slow = the file did not arrive within { $count } s
admin-import-large = the file is larger than { $count } MiB, or its transfer broke off
admin-import-slow-remedy = split it, or use a faster connection
admin-import-large-remedy = split it, or send it again
admin-import-busy = other imports are running; try again in a minute
admin-import-send-later = send the file again later
admin-import-logged-out = the log-in or its rights have ended during the upload
admin-import-log-in-again = log in again
admin-import-other-file = this is not the file of the preview
admin-import-other-file-remedy = make a preview of this file first; nothing was changed
admin-import-no-file = no file is chosen, or the file is empty
admin-import-no-file-remedy = choose a file with people
admin-import-stopping = the server stops
admin-upload-incomplete = the form is not complete
admin-upload-again = send it again from the page

## Administration: the preview of an import

admin-preview-refused = { $count ->
    [one] 1 entry is refused, so nothing can be imported. Skip it below, or correct the list.
   *[other] { $count } entries are refused, so nothing can be imported. Skip them below, or correct the list.
    }
admin-preview-example = such as { $value }
admin-preview-disabled = Disabled accounts and guests: { $count }
admin-preview-missing = Missing from the list: { $count }
admin-preview-first = The first { $count } are shown. Your choice applies to all.
admin-preview-left-out = { $count ->
    [one] Refused entries and changes come first. 1 further entry is not shown.
   *[other] Refused entries and changes come first. { $count } further entries are not shown.
    }
admin-preview-in-line = in line { $line }
admin-preview-of-line = line { $line }
admin-preview-erases = The import erases { $people }. This cannot be undone.
admin-preview-none-waits = No change waits for a decision.
admin-preview-not-yet = Nothing is changed yet.
admin-preview-check = Please check
admin-preview-reading = How the file is read: columns and encoding
admin-preview-reading-hint = Correct a column that is misunderstood. The import remembers your choice for the next file.
admin-preview-encoding = Encoding
admin-preview-encoding-hint = change it if letters in names look wrong
admin-preview-disabled-hint = These people may have left. Meeting rooms often have disabled accounts too: keep those.
admin-preview-block = Block these people
admin-preview-missing-hint = Hidden people leave the directory and the lists. Their data stays, and they return with a list that has them.
admin-preview-hide = Hide these people
admin-preview-exception = Exception
admin-preview-keep = Keep
admin-preview-people = People in the list
admin-preview-continue = Continue below the list
admin-preview-line = Line
admin-preview-result = Result
admin-preview-detail = Changes or reason
admin-preview-skip = Skip
admin-preview-another = Another person
admin-preview-log-out = With these choices the import logs me out, and my phone password may not open these pages again. Import all the same.
admin-preview-new-ids = The source has given its people new ids: whoever has only a new id is the same person
admin-preview-confirm = More than a fifth of the company is missing or gets another extension. I confirm that the list is right.
admin-preview-file-again = Choose the same file again
admin-preview-file-again-hint = it is too large for this page to keep; the import can take a minute
admin-preview-update = Update the preview
admin-preview-save = Save the answers
admin-preview-apply = Import
admin-preview-restart = Start again
admin-preview-result-add = New
admin-preview-result-change = Changes
admin-preview-result-refused = Refused
admin-preview-result-same = Unchanged
admin-preview-result-skipped = Skipped
# The parts of the summary. Commas stand between them.
admin-summary-to-add = { $count } to add
admin-summary-to-change = { $count } to change
admin-summary-to-hide = { $count } to hide
admin-summary-to-block = { $count } to block
admin-summary-added = { $count } added
admin-summary-changed = { $count } changed
admin-summary-hidden = { $count } hidden
admin-summary-blocked = { $count } blocked
admin-summary-unchanged = { $count } unchanged
admin-summary-skipped = { $count } skipped
admin-summary-undecided = { $count } undecided
admin-summary-refused = { $count } refused

## Administration: the questions of an import

admin-question-heading = Is this the same person?
admin-question-hint = The same person keeps role, log-in, forwards and history. Another person starts without them. Until you answer, the new entry is not stored, and the phone password of its number does not open the pages.
admin-question-differs = (differs)
admin-question-keep = Keep this entry
admin-question-later = Decide later
admin-question-undo = Undo this decision
admin-question-skip = Skip this entry
admin-question-stored = Stored
admin-question-new = New
admin-question-state = State
admin-question-listed-again = listed again
admin-question-waits = { $name } at { $address }: { $reason }
admin-question-uncertain = These two entries have something in common. Is this the same person?
admin-question-holder = With either answer { $name } may lose the number.
# In English, the page shows the fuller sentence of the API in place of the next five texts.
admin-question-returns = { $stored } has left, and seems to return as { $listed }. Is this the same person?
admin-question-renamed = { $stored } had left, returned within the last week, and is now called { $listed }. Is this the same person?
admin-question-new-id = { $stored } is listed under a new id, as { $listed }. Is this the same person?
admin-question-new-name = The number of { $stored } is listed for { $listed }. Is this the same person? If the number is a switchboard, skip this entry.
admin-question-in-use = { $listed } has a number that { $stored } has not given up. They are two people. Hand the number over?
admin-question-same = Yes, the same person
admin-question-two-keep = No, two people: keep { $name } too. If a number changes hands, its holder is left without it, and its history is deleted
admin-question-two-erase = No, two people: erase { $name }
admin-question-hand-over-keep = Yes, hand the number over: keep { $name } too, without this number. Its history is deleted
admin-question-hand-over-erase = Yes, hand the number over: erase { $name }

## Administration: the columns and encodings of a file

admin-column-detect = Detect automatically
admin-column-guessed = { $meaning } (automatic)
admin-column-ignore = Not imported
admin-column-extension = Extension or SIP address
admin-column-phone = Business phone
admin-column-aliases = Further numbers
admin-column-first-name = First name
admin-column-last-name = Last name
admin-column-caller-id = Name, if there is no other
admin-column-voicemail-email = Mail address for voicemail
admin-column-person-id = Staff number or id
admin-column-role = Role, including administrator
admin-column-limited-role = Role, only user or reception
admin-column-account-enabled = Account is active
admin-column-account-disabled = Account is disabled
admin-column-user-type = Member or guest
admin-column-context = Domain, if none is chosen
admin-column-sip-password = Phone's password
admin-column-ha1 = Phone's password as a hash (HA1)
admin-column-login = Phone's user name
admin-column-blocked = Phone is blocked
admin-column-enabled = Phone is enabled
admin-column-publishes-for-domain = Reports the calls of all extensions
admin-encoding-utf-8 = Unicode (UTF-8)
admin-encoding-windows-1252 = Western European (Windows)
admin-encoding-macintosh = Western European (Mac)
admin-encoding-windows-1250 = Central European (Windows)
admin-encoding-windows-1257 = Baltic (Windows)
admin-encoding-windows-1251 = Cyrillic (Windows)
admin-encoding-windows-1253 = Greek (Windows)
admin-encoding-windows-1254 = Turkish (Windows)
admin-encoding-windows-1255 = Hebrew (Windows)
admin-encoding-windows-1256 = Arabic (Windows)
admin-encoding-shift-jis = Japanese (Shift JIS)
admin-encoding-gbk = Chinese, simplified (GBK)
admin-encoding-big5 = Chinese, traditional (Big5)
admin-encoding-euc-kr = Korean (EUC-KR)


## Administration: the forms for settings

admin-settings-keep-secret = leave empty to keep it

## Administration: the phone system

admin-pbx-lead = The calls and mailboxes at the phone system (PBX) of { $domain } light the lamps of phones and pages.
admin-pbx-unused = The PBX is not used: { $problem }
admin-pbx-found-kind = Kind: { $kind }
admin-pbx-subscriptions = SIP: { $active } of { $count } { $count ->
        [one] subscription is
       *[other] subscriptions are
    } active
admin-pbx-extensions = { $system } reports { $count } { $count ->
        [one] extension
       *[other] extensions
    }
admin-pbx-title = Phone system
admin-pbx-check = Check
admin-pbx-lines = Lines for the settings files of the phone system
admin-pbx-connection = Connection
admin-pbx-in-file = This PBX is in the settings file of the managers, and is changed there. If it is from `--pbx`, `vedette ctl pbx add` stores it, and this page can then change it.
admin-pbx-of-provider = Set by your provider.
admin-pbx-run-check = Check the PBX
admin-pbx-import = Import its extensions
admin-pbx-refresh = Refresh
admin-pbx-none = No phone system is entered here.
admin-pbx-none-of-office = No phone system is entered here; your provider may have connected one for you.
admin-pbx-enter = Enter its server below: saving checks it, and shows the lines to paste there.
admin-pbx-entered-by-provider = Your provider has entered this PBX. A change needs its passwords again, and only the provider can remove it.
admin-pbx-features = What the pages may do
admin-pbx-rights = This service logs in at the manager interface of Asterisk (AMI). Some features need further rights there: add them to the lines `read` and `write` of its user in manager.conf (FreePBX: manager_custom.conf), and run `manager reload`. Saving tests each feature that is switched on.
admin-pbx-imports-people = People follow the phone system
admin-pbx-imports-people-hint = new extensions arrive within five minutes, and another name as a question; no person is removed
admin-pbx-calls = Call from the pages
admin-pbx-calls-hint-asterisk = the caller's own phone rings first; needs `originate` in `write`
admin-pbx-calls-hint = the caller's own phone rings first
admin-pbx-allowed = Numbers that may be called
admin-pbx-allowed-hint = _1XX is 100 to 199; add the parking slots
admin-pbx-context = Context of the dialplan
admin-pbx-context-hint-asterisk = from-internal in FreePBX
admin-pbx-context-hint-freeswitch = empty in FusionPBX, else usually default
admin-pbx-channel = The caller's phone
admin-pbx-channel-hint = empty for PJSIP/{ "{user}" }
admin-pbx-picks-up = Pick up a colleague's call
admin-pbx-picks-up-hint = needs calls from the pages, and no further right
admin-pbx-pickup = Prefix for picking up
admin-pbx-pickup-hint = what a phone dials before the extension
admin-pbx-shares-dnd = Share do not disturb with FreePBX
admin-pbx-shares-dnd-hint = set or ended on one side, it is on the other too; needs `call` and `system` in `write`
admin-pbx-queues = Show who is in a queue
admin-pbx-queues-hint = needs `agent` in `read`
admin-pbx-dnd-pauses = Do not disturb pauses a person in the queues
admin-pbx-dnd-pauses-hint = also shows the queues; needs `agent` in `write`
admin-pbx-settings = Settings
admin-pbx-ends-demo = Saving a phone system ends the demo accounts for good, because their passwords are public. If you are logged in with one, first give it a SIP password of your own on the page People.
admin-pbx-saved-but-fails = Saved, but not everything has passed the test.
admin-pbx-save = Save and test
admin-pbx-remove-confirm = Delete this PBX? This cannot be undone.
admin-pbx-remove = Remove the PBX
admin-pbx-parked = Parked calls
admin-pbx-parked-hint = Colleagues shows the calls that wait in the parking slots which you name.
admin-pbx-name-slots = Name the parking slots
admin-pbx-part-ami = Connection to Asterisk
admin-pbx-in-front = In front of the PBX
admin-pbx-event-socket = Connection to FreeSWITCH (its event socket)
admin-pbx-event-socket-lamps = Lamps of FreeSWITCH
admin-pbx-kind-unknown = Not known yet
admin-pbx-kind-asterisk = Asterisk or FreePBX
admin-pbx-kind-freeswitch = FreeSWITCH or FusionPBX
admin-pbx-kind-kamailio = Kamailio
admin-pbx-kind-opensips = OpenSIPS
admin-pbx-kind-other = Another system
admin-pbx-basics = The PBX
admin-pbx-server = Server
admin-pbx-server-hint = pbx.example.com, or a SIP URI
admin-pbx-kind = Kind
admin-pbx-kind-hint = the check proposes it
admin-pbx-upstream = Phones register and call through this service
admin-pbx-upstream-hint = it is their outbound proxy
admin-pbx-vouches = The PBX checks the passwords of phones
admin-pbx-vouches-hint = they need no password here
admin-pbx-domains = Other domains of this switch
admin-pbx-domains-hint = { "*" } for all without another PBX
admin-pbx-proxies = Networks of edge proxies
admin-pbx-proxies-hint = phones behind them need a password here
admin-pbx-sip = Read calls by SIP
admin-pbx-host = Host in its addresses
admin-pbx-host-hint = rarely needed; the check shows the default
admin-pbx-user = Account at the PBX
admin-pbx-password = Password
admin-pbx-auth-user = Authentication name
admin-pbx-auth-user-hint = the account by default
admin-pbx-always = Numbers to follow at all times
admin-pbx-always-hint = such as the parking slot 701
admin-pbx-ami = Connection to Asterisk (its manager interface, AMI)
admin-pbx-ami-server = Address
admin-pbx-ami-server-hint = pbx.example.com:5038
admin-pbx-ami-contexts = Contexts with hints
admin-pbx-ami-contexts-hint = all by default
admin-pbx-ami-user = User
admin-pbx-ami-user-hint = as in manager.conf
admin-pbx-ami-password = Password of that user
admin-pbx-ami-lamps = Lamps of Asterisk
admin-pbx-ami-device = Custom device
admin-pbx-ami-device-hint = it must be in the hint
admin-pbx-ami-statuses = Statuses that light it
admin-pbx-ami-statuses-hint = none for the usual ones
admin-pbx-ami-presence = Write status and note to the PBX
admin-pbx-ami-presence-hint = everybody there sees them
admin-pbx-event-socket-server = Event socket
admin-pbx-event-socket-server-hint = 192.0.2.20:8021; it has no TLS
admin-pbx-event-socket-password = Password of the event socket
admin-pbx-event-socket-statuses = Statuses that light them
admin-pbx-part-server = Address of the phone system
admin-pbx-part-kind = Kind of phone system
admin-pbx-part-domain = Domain
admin-pbx-part-domains = Other domains
admin-pbx-part-upstream = Phones that connect through this service
admin-pbx-part-vouches = Passwords of phones
admin-pbx-part-user = Account at the phone system
admin-pbx-part-event-socket = Connection to FreeSWITCH
admin-pbx-part-calls = Calls from the pages
admin-pbx-part-pickup = Picking up calls
admin-pbx-part-shares-dnd = Shared do not disturb
admin-pbx-part-queues = Queues
admin-pbx-part-dnd-pauses = Pauses in queues
admin-pbx-part-other = Other settings
admin-pbx-works = works
admin-pbx-fails = does not work
admin-pbx-missing = not set up
admin-pbx-warning = look at this
admin-pbx-link-up = up
admin-pbx-link-down = down
admin-pbx-link-unknown = unknown

## Administration: the company

admin-company-people-of = { $people } of { $max }
admin-company-locked = Your provider forbids forwards to `{ $targets }`.
admin-company-locked-except = Your provider forbids forwards to `{ $targets }`, except `{ $allowed }`.
admin-company-title = Company
admin-company-domains = Domains
admin-company-people = People
admin-company-watched-by = Also visible to
admin-company-of-provider = Your provider sets the domains and the limit of people.
admin-company-login = Single sign-on is under Log-in.
admin-company-limits = Limits of forwards
admin-company-further = Further forbidden targets
admin-company-further-hint = such as 0900*, with commas
admin-company-save-limits = Save the limits
admin-company-targets-hint = Calls are not forwarded to a forbidden target. To allow no numbers abroad from Germany, forbid `00*, +*` except `0049*, +49*`.
admin-company-forbidden = Forbidden targets
admin-company-forbidden-hint = numbers, patterns and domains
admin-company-except = Except
admin-company-callers = Callers
admin-company-callers-hint = Colleagues, screens and the history never show who a person talks to.
admin-company-other-party = Who a person talks to is
admin-company-other-party-hidden = hidden
admin-company-other-party-shown = shown to that person and to reception
admin-company-save-choice = Save the choice
# $text is an English sentence of the service with the details. Another language says first what kind of fault it is.
admin-company-pbx-failing = { $text } Check that the PBX runs, and that its firewall admits the service.
admin-company-delivery-failing = { $text } Your provider sees the cause.
admin-company-unvouched = { $text } { $cause }
admin-company-connector-failing = { $text } See its last error.
admin-company-removing = { $name } is being removed, so its phones get no lamps.
admin-company-suspended = { $name } is suspended, so its phones get no lamps. Your provider can resume the service.
admin-company-at-limit = { $name } has reached its limit of people ({ $max }), so the phones of further extensions get no lamps. Remove some people, or ask your provider to raise the limit.
admin-company-questions = { $count ->
        [one] 1 question about a person is open, so a name or a number may be outdated.
       *[other] { $count } questions about people are open, so names or numbers may be outdated.
    } Answer on the page People.
admin-company-unpaired = Some people may be listed twice. People without a number: { $people }. Numbers without a person: { $numbers }. Pair them on the page People.

## Administration: lists

admin-lists-statuses-of = Statuses of { $name }
admin-lists-wallboard-of = Wallboard of { $name }
admin-lists-change = Change { $list }
admin-lists-title = Lists
admin-lists-lead = A list fills the keys of a phone. Enter its address as the phone's BLF list URI.
admin-lists-own = Your own lists
admin-lists-unread = The lists cannot be read at present.
admin-lists-none = There is no list yet.
admin-lists-statuses = Statuses
admin-lists-wallboard = Wallboard
admin-lists-parking = Parking slots
admin-lists-slots = Slots
admin-lists-slots-hint = as on the keys of phones, such as 701..708 or park+*5901
admin-lists-parking-hint = Colleagues shows the calls that wait in these slots.
admin-lists-add = Add a list
admin-lists-name-hint = for its address; not an extension
admin-lists-name-example = sales-team
admin-lists-people = People
admin-lists-people-hint = one a line, in the order of a phone's keys
admin-lists-name-slots = Name the parking slots, so that Colleagues shows the parked calls.
admin-lists-save = Save the list
admin-lists-remove-confirm = Delete this list? This cannot be undone.
admin-lists-remove = Remove the list
admin-lists-departments = Lists of departments
admin-lists-departments-hint = These lists follow the directory by themselves.
admin-lists-directory-unread = The directory cannot be read at present.
admin-lists-directory-empty = The directory has no people yet.
admin-lists-too-long = too long for phones
admin-lists-damaged = The stored list cannot be read ({ $error }). Saving replaces it.
admin-lists-first-only = Only the first { $max } lists of each kind are shown.
admin-lists-everybody = Everybody

## Administration: who sees the status

admin-rules-lead = Who sees the status of the people of { $domain }. What a person has chosen in “My status” comes first.
admin-rules-with-exceptions = except { $people }
admin-rules-called = called { $id } in the message above
admin-rules-while = while the person is at { $places }
admin-rules-title = Visibility
admin-rules-none = There is no rule, so colleagues see each other's status and note.
admin-rules-who = Who
admin-rules-effect = What they see
admin-rules-when = When
admin-rules-always = always
admin-rules-starts = from
admin-rules-ends = until
admin-rules-order = A rule about certain people comes before a rule about all. Among several, the most generous counts.
admin-rules-add = Add a rule
admin-rules-change = Change the rule
admin-rules-has-more = A program gave this rule details that this form lacks. Saving removes them.
admin-rules-watchers = These people
admin-rules-watchers-hint = full names, extensions or addresses, with commas
admin-rules-details = Exceptions and times
admin-rules-except = Except
admin-rules-except-hint = extensions or addresses
admin-rules-from = From
admin-rules-from-hint = such as 2027-03-01 08:00, in UTC
admin-rules-until = Until
admin-rules-places = Only while the person is at
admin-rules-places-hint = work or home, as the phone reports it
admin-rules-save = Save the rule
admin-rules-remove-confirm = Delete this rule? People may then see more, or less.
admin-rules-remove = Remove the rule
admin-rules-colleagues = All colleagues
admin-rules-everybody = Everybody
admin-rules-named = Certain people
admin-rules-sees-note = Status and note
admin-rules-sees-location = Status, note and location
admin-rules-sees-status = The status, without the note
admin-rules-sees-reachable = Only whether the person is reachable
admin-rules-sees-after-consent = Nothing until the person agrees
admin-rules-sees-unavailable = Always “unavailable”
admin-rules-refused = Nothing: they are refused
admin-rules-sees-own-calls = Their own calls, so that an app can take a call over
admin-rules-sees-nothing = Nothing

## Administration: tokens and the directory sync

admin-tokens-new = New token: { $purpose }
admin-tokens-maker = by { $maker }
admin-tokens-revoke-confirm = Revoke { $name }? Screens and programs with this token stop at once.
admin-tokens-revoke-named = Revoke { $name }
admin-tokens-left-out = { $count ->
        [one] 1 older token is
       *[other] { $count } older tokens are
    } found by the search only.
admin-tokens-sees-colleagues = sees colleagues
admin-tokens-shows-notes = shows notes
admin-tokens-scim-extensions = If it knows the extensions, map them to `{ $attribute }`. People who are here already are recognised by their mail address or extension.
admin-tokens-scim-lead = Your company's user directory, such as Entra or Okta, adds your people, keeps their names up to date, and blocks those who leave.
admin-tokens-scim-connect = Connect the user directory
admin-tokens-scim-url = Add an application with provisioning by SCIM 2.0 there, for users only, and enter this URL:
admin-tokens-scim-token = Make a token below, and enter it as the secret token.
admin-tokens-lead = A token is the password of a screen or a program.
admin-tokens-name-hint = for this list and the audit log
admin-tokens-person-hint = name or extension
admin-tokens-scope = For the people of
admin-tokens-scope-hint = a customer or a domain
admin-tokens-choose-customer = Choose a customer
admin-tokens-last-day = Last day
admin-tokens-last-day-hint = in UTC; empty for no end
admin-tokens-with-colleagues = Also sees the colleagues whom the person's phone sees
admin-tokens-with-notes = Always show people's notes, such as “Ill until Friday”
admin-tokens-make = Make the token
admin-tokens-offers = Make a token for
admin-tokens-search = Search
admin-tokens-valid = Valid tokens
admin-tokens-none = There is no token.
admin-tokens-no-match = No token matches the search.
admin-tokens-for = For
admin-tokens-made = Made
admin-tokens-ends = Ends
admin-tokens-revoke = Revoke
admin-tokens-never = never
admin-tokens-of-provider = Set by your provider
admin-tokens-in-file = The tokens of the settings file are not listed here.
admin-tokens-title = Tokens
admin-tokens-screen = Screen
admin-tokens-screen-rights = Shows who is available, and changes nothing.
admin-tokens-user = One person
admin-tokens-user-rights = Lets a program read and set the status of one person.
admin-tokens-reception = Reception desk
admin-tokens-reception-rights = Sees everybody, and sets their statuses.
admin-tokens-pbx = Dialplan
admin-tokens-pbx-rights = Lets the PBX ask where a call goes, and set a status from a voice menu.
admin-tokens-scim = Directory sync
admin-tokens-scim-rights = Adds, changes and blocks people, and does nothing else.
admin-tokens-usage = Invoices
admin-tokens-usage-rights = Reads the usage of all customers, and nothing else.
admin-tokens-administrator = Administration
admin-tokens-administrator-rights = Does all that an administrator can do.
admin-tokens-operator = Operation
admin-tokens-operator-rights = Does everything, for all customers.
admin-tokens-copy = Copy the token “{ $name }” now. It is not shown again.

## Administration: connectors

admin-connectors-new = New connector: { $kind }
admin-connectors-change = Change { $name }
admin-connectors-title = Connectors
admin-connectors-lead = A connector reports the statuses of people to another system.
admin-connectors-name-hint = such as helpdesk
admin-connectors-save = Save the connector
admin-connectors-remove-confirm = Delete this connector? This cannot be undone.
admin-connectors-remove = Remove the connector
admin-connectors-none = There is no connector.
admin-connectors-state = State
admin-connectors-waiting = Waiting
admin-connectors-last-delivery = Last delivery
admin-connectors-problem = Problem
admin-connectors-in-file = in the settings file
admin-connectors-of-provider = set by your provider
admin-connectors-stopped = does not run
admin-connectors-no-delivery = none
admin-connectors-add = Add a connector
admin-connectors-domains = Only people of these domains
admin-connectors-domains-hint = empty for everybody
admin-connectors-webhook = Signed webhook
admin-connectors-url = URL
admin-connectors-webhook-url-hint = https://helpdesk.example/presence
admin-connectors-secret = Secret
admin-connectors-secret-hint = leave empty to get a new secret
admin-connectors-teams = Microsoft Teams
admin-connectors-teams-organisation = Microsoft 365 organisation
admin-connectors-teams-organisation-hint = its domain, or the directory id
admin-connectors-teams-client = Id of the application
admin-connectors-teams-secret = Secret of the application
admin-connectors-teams-user = User principal name
admin-connectors-teams-user-hint = such as { "{email}" }; { "{user}" }@{ "{domain}" } by default
admin-connectors-teams-statuses = Statuses that Teams shows
admin-connectors-teams-statuses-hint = none for the usual ones
admin-connectors-teams-read = Calls, meetings and presentations in Teams light the lamps
admin-connectors-http = Any HTTP service
admin-connectors-http-url-hint = may have { "{user}" }, { "{email}" }, { "{status}" } and others after the host
admin-connectors-http-method = Method
admin-connectors-http-method-hint = POST by default
admin-connectors-http-headers = Headers
admin-connectors-http-headers-hint = a JSON object; null keeps a stored value
admin-connectors-http-json = Body as JSON
admin-connectors-http-json-hint = such as { "{\"state\": \"{status}\"}" }
admin-connectors-http-form = Or the body as a form
admin-connectors-http-object-hint = a JSON object
admin-connectors-http-statuses = Other names for statuses
admin-connectors-http-success = Values of a successful answer
admin-connectors-copy = Saved. The other system checks the signatures with this secret, which is not shown again.
admin-connectors-for-all = { $kind } for all customers
admin-connectors-for-domains = { $kind } for { $domains }
admin-connectors-ok = ok
admin-connectors-failing = failing
admin-connectors-unknown = unknown

## Administration: how people log in

admin-login-failed = The last attempt failed
admin-login-first = At the first single sign-on, a mail address in { $domains }
admin-login-title = Log-in
admin-login-lead = How people get into these pages. Phones and tokens are not affected.
admin-login-failures = The audit log has the failed log-ins.
admin-login-single-sign-on = Single sign-on
admin-login-works = No fault found
admin-login-last = Last log-in or test:
admin-login-redirect = People log in with their account at Entra ID, Google, Okta or another service with OpenID Connect. Register this redirect URI there:
admin-login-issuer = Issuer URL
admin-login-issuer-hint = empty turns single sign-on off
admin-login-client = Client id
admin-login-secret = Client secret
admin-login-secret-hint = empty keeps a stored one
admin-login-save = Save and test
admin-login-accepted = What is accepted
admin-login-required = People log in with
admin-login-any = any password, also a phone's
admin-login-password = a password of these pages
admin-login-only-single-sign-on = single sign-on only
admin-login-always-accepted = Single sign-on is always accepted.
admin-login-required-hint = Passwords of phones are often short or known to others. People who are logged in in another way must log in again.
admin-login-unverified = If single sign-on reports no verified mail address, each person needs an invitation.
admin-login-ask-provider = To avoid that, ask your provider to enter your mail domains.
admin-login-verified = must be verified by the provider
admin-login-trusted = is always trusted
admin-login-trusted-hint = Trust the addresses only if people cannot register or change their own mail address at the provider.
admin-login-save-choice = Save the choice
admin-login-mail-domains = Mail domains
admin-login-owned = Mail domains that this customer owns
admin-login-owned-hint = with commas
admin-login-mail-domains-hint = A mail address in these domains leads to this customer's single sign-on. Only you can change them.
admin-login-save-mail-domains = Save the mail domains

## Administration: the audit log

admin-audit-newest = These are the newest { $number } entries. Narrow the search or the dates, or export all of them.
admin-audit-title = Audit log
admin-audit-export = Export as CSV
admin-audit-search = Search
admin-audit-search-hint = Who, what or whom
admin-audit-from = From
admin-audit-to = To
admin-audit-partial = Only changes of people, companies and tokens are recorded. Your provider can record all changes.
admin-audit-none = No entry is found.
admin-audit-entries = Entries, newest first
admin-audit-what = What
admin-audit-whom = Of whom
admin-audit-who = Who
admin-audit-when = When
admin-audit-by = by
admin-audit-visibility = who sees the status
admin-audit-door-page = page
admin-audit-door-phone = phone
admin-audit-door-accounts = accounts

## Administration: day and week

admin-chart-title-of = { $name }: day and week
admin-chart-empty = No status is recorded in the week of { $day }.
admin-chart-times-in = Times are in { $zone }.
admin-chart-shares = The height of a colour is its share of the { $people } people; the tables have the mean of a person.
admin-chart-sources = The chart has the statuses that people, phones and programs have reported. A desk phone that only registers and calls may report none.
admin-chart-title = Day and week
admin-chart-person-hint = Name or address
admin-chart-department = Or department
admin-chart-no-department = none
admin-chart-day = Day
admin-chart-zone = Time zone
admin-chart-zone-hint = this browser's
admin-chart-hours = The hours as a table
admin-chart-by-hour = Time in each status, by hour
admin-chart-week = The week
admin-chart-by-day = Time in each status, by day
admin-chart-weeks = Weeks
admin-chart-earlier = A week earlier
admin-chart-later = A week later
admin-chart-choose = Choose a person or a department to see the time in each status.
admin-chart-no-status = No status recorded
admin-chart-begin = Begin
admin-chart-some-people = The chart has only { $read } of { $people } people: at most { $max }, and those read in time.
admin-chart-incomplete = Some changes are missing: a person has too many, or the history is still being read.
# The weekday and the month are the English names, and in the short date their abbreviations.
admin-chart-date = { $weekday }, { $day } { $month } { $year }
admin-chart-short-date = { $weekday } { $day } { $month }

## Administration: refusals of the pages for telephony, integrations and the audit log, without a full stop

admin-settings-not-json = the field "{ $field }" is not JSON ({ $cause })
admin-settings-correct = correct it
admin-pbx-pickup-incomplete = picking up needs calls from the pages and a prefix
admin-pbx-set-both = set both
admin-pbx-no-numbers = calls from the pages need the numbers that may be called
admin-pbx-write-pattern = write _1XX for the extensions 100 to 199
admin-lists-no-entries = the list has no entries
admin-lists-write-entries = write some, or remove the list
admin-rules-no-people = the rule names no people
admin-rules-enter-people = enter their extensions or addresses
admin-tokens-no-role = "{ $role }" is no role
admin-audit-reversed = the range ends before it begins
admin-audit-swap-dates = swap the dates
admin-chart-late = the history was not read in time; try again
