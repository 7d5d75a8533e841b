### The German texts of the pages. A language model wrote them, and no native speaker has reviewed them.

## The language

language-name = Deutsch
language-choice = Sprache

## Statuses, and what sets them

status-available = Verfügbar
status-away = Abwesend
status-chat = Nur Chat
status-do-not-disturb = Nicht stören
status-custom = Eigener Text
status-unreachable = Nicht erreichbar
status-ringing = Klingelt
status-on-the-phone = Im Gespräch
status-in-conference = In einer Konferenz
status-occupied = Beschäftigt
status-available-hint = mit verbundenem Telefon
status-away-hint = nicht am Platz
status-chat-hint = lieber schreiben als anrufen
status-do-not-disturb-hint = keine Anrufe, kein Chat
status-custom-hint = zeigt nur die Notiz
status-unreachable-hint = wie offline
source-phone = Telefon an { $address }
source-page = Webseite
source-code = Tastencode oder Webseite
source-ctl = Kommandozeile
source-calendar = Kalender
source-call = Anruf
source-pbx = Telefonanlage

## Times

time-seconds = { $count } Sek.
time-minutes = { $count } Min.
time-hours = { $count } Std.
time-hours-minutes = { $count } Std. { $minutes } Min.
time-days = { $count } { $count ->
        [one] Tag
       *[other] Tagen
    }
time-days-hours = { $count } { $count ->
        [one] Tag
       *[other] Tagen
    } { $hours } Std.
time-moment = { $day }. { $month ->
        [Mar] März
        [May] Mai
        [Oct] Okt
        [Dec] Dez
       *[other] { $month }
    } { $year }, { $time } UTC
time-mon = Mo
time-tue = Di
time-wed = Mi
time-thu = Do
time-fri = Fr
time-sat = Sa
time-sun = So

## My status: what happens to a call

me-call-rings = Im Moment klingelt das Telefon, wenn jemand anruft.
me-call-no-phone = Im Moment werden Anrufe durchgestellt, aber es ist kein verbundenes Telefon bekannt.
me-call-no-phone-direct = Im Moment ist kein verbundenes Telefon bekannt. Die Telefonanlage entscheidet, was mit einem Anruf geschieht; die Weiterleitungen unten gelten möglicherweise nicht.
me-call-ignored = Im Moment entscheidet allein die Telefonanlage, was mit einem Anruf geschieht.
me-call-forwarded-at-pbx = Im Moment leitet die Telefonanlage alle Anrufe an { $target } weiter. Beenden Sie das dort: mit der Taste oder dem Code Ihres Telefons (*96 bei FreePBX) oder auf der Seite der Telefonanlage.
me-call-direct = Im Moment werden Anrufe durchgestellt. Ohne Antwort oder bei besetzt entscheidet die Telefonanlage; die Weiterleitungen unten gelten dann möglicherweise nicht.
me-call-not-quiet = { $sentence } „Nicht stören“ hält Anrufe nur während der Ruhezeiten unten ab.
me-call-quiet-at-pbx = Im Moment weist die Telefonanlage Anrufe möglicherweise ab; sie kennt die Weiterleitungen und Ausnahmen dieser Seite nicht.
me-call-pbx-down = Im Moment besteht keine Verbindung zur Telefonanlage; Anrufe kommen möglicherweise nicht an.
me-call-link-down = Im Moment besteht keine Verbindung zur Telefonanlage; der Status Ihres Telefons ist daher unbekannt. Anrufe hängen nicht von dieser Verbindung ab, aber ein „Nicht stören“ an der Telefonanlage kann eingeschaltet bleiben.
me-call-unknown = Was mit einem Anruf geschieht, lässt sich im Moment nicht prüfen.
me-call-now = Im Moment { $outcome }.
me-call-now-except = Im Moment { $outcome }; ausgenommen sind die unten genannten Anrufer.
me-call-refused = werden Anrufe abgewiesen
me-call-forwarded = gehen Anrufe direkt an { $target }
me-call-after-hours = ist keine Bürozeit, und Anrufe gehen direkt an { $target }
me-call-unanswered = klingeln Anrufe { $count } Sek. lang und gehen dann an { $unanswered }
me-call-busy = klingeln Anrufe und gehen bei besetzt an { $busy }
me-call-unanswered-or-busy = klingeln Anrufe { $count } Sek. lang und gehen dann an { $unanswered }, bei besetzt an { $busy }
me-call-no-phone-forwarded = ist kein verbundenes Telefon bekannt, und unbeantwortete Anrufe gehen an { $unanswered }

## My status: the status

me-title = Mein Status
me-quiet-at-pbx = „Nicht stören“ ist an der Telefonanlage eingestellt. Wenn „Verfügbar“ es nicht beendet, beenden Sie es dort: mit der Taste oder dem Code Ihres Telefons (*79 bei FreePBX und FusionPBX) oder auf der Seite der Telefonanlage.
me-seen = Aktueller Status
me-status = Status
me-save = Speichern
me-save-calls = Anrufeinstellungen speichern
me-note = Notiz
me-note-example = z. B. Ab 15 Uhr zurück
me-until = Endet
me-until-changed = nicht von selbst
me-until-span = in { $span }
me-until-kept = wie bisher: in { $span }
me-until-time = zu einem Zeitpunkt …
me-day = Tag (optional)
me-time = Uhrzeit
me-ends = Dieser Status endet:
me-not-saved = Es wurde nichts gespeichert. Korrigieren Sie jedes markierte Feld.
me-done-status = Gespeichert. Andere sehen den neuen Status sofort.
me-done-available = Gespeichert. Solange ein Telefon verbunden ist, sehen andere: verfügbar.
me-done-outweighed = Gespeichert, aber andere sehen noch einen anderen Status: Ein Eintrag unter „Telefone und Programme“ hat Vorrang.
me-done-forwards = Gespeichert.
me-done-calendar = Gespeichert. Der Kalender wird innerhalb einer Minute gelesen; laden Sie die Seite dann neu.
me-done-no-calendar = Der Kalender ist getrennt.
me-done-watchers = Gespeichert. Die Änderung gilt sofort.

## My status: forwarding and hours

me-show-ignored = Anrufeinstellungen trotzdem anzeigen
me-forwarding = Anrufe weiterleiten
me-forwarding-hint = Geben Sie einen Namen aus Ihrer Firma oder eine Nummer ein.
me-always = Immer
me-busy = Bei besetzt
me-unanswered = Ohne Antwort
me-ring-time = Klingeldauer in Sekunden
me-no-forward = Nicht weiterleiten
me-by-status = Je nach Status anders weiterleiten
me-by-status-hint = Für einen Status mit einem Eintrag gelten weder die Weiterleitungen oben noch die Bürozeiten.
me-exceptions = Wichtige Anrufer und Zweitanrufe
me-never-forwarded = Nie weiterleiten bei Anrufen von
me-callers-example = z. B. 100, +49301234567
me-second-call = Während eines Gesprächs gilt für weitere Anrufe: besetzt
me-timed = (außerdem { $forwards }; ein neuer Eintrag hier hat Vorrang)
me-timed-during = an { $target } während { $hours }
me-timed-except = an { $target } außer { $except }
me-timed-during-except = an { $target } während { $hours } außer { $except }
me-office = Bürozeiten
me-office-hint = Anrufe außerhalb dieser Zeiten werden weitergeleitet.
me-drag-hint = Markieren Sie die Zeiten, oder tippen Sie sie ein.
me-office-target = Sonst weiterleiten an
me-target-example = Name oder Nummer
me-example = z. B. { $value }
me-copy-monday = Montag bis Freitag gleich
me-dates = Zusätzliche Tage
me-dates-label = Zusätzlich an diesen Tagen
me-dates-example = z. B. 2030-06-15 08:00-12:00
me-zone = Zeitzone
me-quiet-target = Anrufe weiterleiten an
me-quiet-refuse = Niemanden: abweisen
me-quiet-idle = Dieses Ziel verwenden; bisher ist es ohne Wirkung
me-may-disturb = Anrufer, die stören dürfen
me-quiet-hours = Ruhezeiten
me-quiet-automatic = In diesen Zeiten automatisch einschalten
me-quiet-only = hält Anrufe nur in den Ruhezeiten ab
me-quiet-hint = Mit Ruhezeiten hält „Nicht stören“ Anrufe nur in diesen Zeiten fern.
me-quiet-except = Aber nicht am
me-target-blocked = Die Telefone von { $target } sind gesperrt; weitergeleitete Anrufe kommen möglicherweise nicht an.
me-target-foreign = { $target } liegt in einer anderen Domain. Die Telefonanlage wählt möglicherweise nur den Teil vor dem @; machen Sie einen Probeanruf.
me-target-unknown = { $target } steht nicht in der Liste der Kollegen. Prüfen Sie die Nummer, falls sie keine Mailbox oder Gruppe ist.
me-forbidden = Dorthin wird nicht weitergeleitet, weil Ihre Firma es nicht erlaubt.
me-bad-times = { $value } ist nicht eindeutig. Schreiben Sie Zeiten von 00:00 bis 24:00, etwa 08:00-12:00, 13:00-17:00.
me-no-colleague = Niemand sonst heißt { $value }. Wählen Sie einen Namen aus der Liste, oder geben Sie eine Nummer ein.
me-several-colleagues = { $value } passt auf mehrere Personen, etwa { $names }. Geben Sie eine davon ein.
me-needs-hours = Die Zeiten fehlen. Füllen Sie mindestens einen Tag aus.
me-needs-unanswered = Füllen Sie auch „Ohne Antwort“ aus, oder lassen Sie dieses Feld leer.
me-needs-target = Geben Sie an, wer die Anrufe sonst erhält, oder entfernen Sie die Zeiten.
me-needs-zone = Zeiten brauchen eine Zeitzone, etwa Europe/Berlin.

## My status: who sees it, the calendar, phones and the history

me-watchers = Wer den Status sieht
me-waiting = Wartet auf Ihre Antwort
me-seen-by-all = Ihre Kollegen können den Status und seine Notiz im Browser sehen, soweit keine Regel sie einschränkt. Administratoren können es immer.
me-seen-by-some = Nur Kollegen, denen eine Regel es erlaubt, können den Status sehen, am Telefon und im Browser. Administratoren können es immer.
me-block-colleague = Vor einem Kollegen verbergen
me-colleague = Kollege
me-watching = Gerade auf ihren Telefonen
me-allowed = ausdrücklich erlaubt
me-no-watchers = Kein Telefon zeigt ihn gerade an.
me-blocked = Nicht erlaubt
me-sees-unavailable = sieht immer: nicht erreichbar
me-must-wait = muss warten
me-is-refused = wird abgewiesen
me-allow = Erlauben
me-block = Sperren
me-programs = { $count } { $count ->
        [one] Programm verfolgt
       *[other] Programme verfolgen
    } den Status ebenfalls.
me-calendar-hint = Der Status kann Ihren Terminen folgen. Outlook, Google und Nextcloud bieten dafür einen geheimen Link zum Kalender an.
me-calendar-failing = Der Kalender kann nicht gelesen werden: { $reason }
me-calendar-file = Der Kalender wurde als Datei gesendet.
me-calendar-works = Der Kalender funktioniert.
me-calendar-unread = Der Kalender wurde noch nicht gelesen.
me-calendar-read = Zuletzt gelesen:
me-calendar-guessed-owner = Der Kalender gehört vermutlich { $address }. Termine, die diese Adresse abgelehnt hat, zählen nicht.
me-calendar-guessed-zone = Uhrzeiten ohne Zone gelten in der Zeitzone { $zone }.
me-calendar-cut = Termine ab { $day } fehlen. Senden Sie die Datei erneut, oder verbinden Sie einen Link.
me-calendar-run-out = Die gespeicherten Termine sind vorbei.
me-calendar-link = Link zum Kalender
me-calendar-quiet = Während Terminen nicht stören
me-calendar-titles = Titel meiner Termine für andere anzeigen (außer bei privaten)
me-connect = Verbinden
me-disconnect = Trennen
me-devices = Telefone und Programme
me-no-devices = Kein Telefon und kein Programm meldet gerade einen Status.
me-connected = Verbunden
me-device-ends = endet ohne Verlängerung in { $span }
me-no-call = Kein Gespräch
me-no-status = Kein Status
me-history = Verlauf
me-show-history = Letzte Änderungen zeigen
me-no-history = Es ist noch keine Änderung aufgezeichnet.
me-when = Wann
me-set-by = Gesetzt durch
me-status-removed = Status entfernt
me-status-expired = Status abgelaufen
me-status-changed = Geändert
me-export = Alles herunterladen, was über Sie gespeichert ist

## The page of an error

error-home = Startseite
error-other-login = Als jemand anderes anmelden
error-form = Das Formular ist ungültig
error-form-text = Das Formular stammt nicht von einer Seite dieses Browsers, die Seite ist älter als die Anmeldung, oder der Browser lehnt Cookies ab. Es wurde nichts geändert. Gehen Sie zurück, laden Sie die Seite neu und wiederholen Sie die Änderung.
error-reload = Wenn Sie diese Seite neu laden, wird die Anfrage mit allen Eingaben wiederholt.
error-rate = Zu viele Anfragen
error-rate-text = Warten Sie eine halbe Minute und versuchen Sie es dann erneut.
error-outage = Der Dienst ist nicht verfügbar
error-outage-text = Die Server antworten nicht. Meist sind sie nach wenigen Sekunden zurück: Versuchen Sie es erneut.
error-timeout = Keine rechtzeitige Antwort
error-timeout-text = Die Server haben nicht rechtzeitig geantwortet. Ihre Änderung wurde vielleicht ausgeführt: Sehen Sie nach, bevor Sie sie wiederholen.
error-login = Bitte zuerst anmelden
error-login-text = Dafür ist eine Anmeldung mit mehr Rechten nötig.
error-forbidden = Nicht erlaubt
error-not-found = Nicht gefunden
error-no-page = Unter dieser Adresse gibt es keine Seite. Prüfen Sie die Schreibweise, oder gehen Sie zur Startseite.
error-untranslated = „{ $text }“ (technische Meldung für Ihren Administrator)
error-other = Das hat nicht geklappt

## Clauses of refusals and warnings

refusal-send-again = {""}
refusal-see-calls = {""}
refusal-see-calendars = {""}
refusal-language = diese Sprache wird nicht angeboten
refusal-reopen-stream = öffnen Sie den Stream erneut
refusal-resume-stream = rufen Sie erneut auf, mit der letzten `position` als `after`
refusal-import-again = importieren Sie dieselbe Datei noch einmal; gespeicherte Zeilen bleiben, wie sie sind
refusal-reload = laden Sie die Seite neu
refusal-not-opened = diese Anmeldung hat keinen Zugriff auf { $address }
refusal-not-opened-all = diese Anmeldung hat nicht auf jede Adresse Zugriff
refusal-not-opened-histories = diese Anmeldung hat keinen Zugriff auf diese Verläufe
refusal-opens-only = diese Anmeldung hat nur Zugriff auf { $path }
refusal-token-ended = diese Anmeldung wurde widerrufen oder ist abgelaufen
refusal-not-acting = diese Anmeldung darf nicht für { $address } handeln
refusal-account-ended = dieses Konto ist gesperrt oder entfernt
refusal-status-hidden = { $address } zeigt Ihnen den Status nicht
refusal-token-data = ein Token hat keine eigenen Daten
refusal-status-changed = der Status hat sich geändert, seit die Seite geöffnet wurde
refusal-save-again = prüfen Sie ihn und speichern Sie erneut
refusal-no-status = es ist kein Status gewählt
refusal-choose-status = wählen Sie einen der sechs
refusal-custom = für diesen Status fehlt der Text
refusal-write-note = schreiben Sie ihn in die Notiz und wählen Sie dann „Eigener Text“
refusal-no-time = die Uhrzeit fehlt
refusal-far-day = das Ende liegt nicht in den nächsten zwölf Monaten
refusal-choose-time = wählen Sie eine Uhrzeit oder eine Dauer
refusal-status-ended = der Status ist schon abgelaufen
refusal-choose-again = wählen Sie erneut einen Status
refusal-long-search = die Suche ist { $bytes } Bytes lang
refusal-at-most = erlaubt sind höchstens { $limit }
refusal-example = schreiben Sie zum Beispiel { $example }
refusal-examples = schreiben Sie zum Beispiel { $one } oder { $other }
refusal-forbidden = Ihre Firma erlaubt keine Weiterleitung an { $target }
refusal-forbidden-idle = an { $targets } wird nicht weitergeleitet, weil Ihre Firma es nicht erlaubt
refusal-own-target = { $value } ist Ihre eigene Nummer, der Anruf käme also zurück
refusal-other-target = wählen Sie ein anderes Ziel
refusal-no-target = { $value } ist weder ein Name noch eine Nummer
refusal-no-caller = { $value } ist weder eine Nummer noch eine Adresse
refusal-no-address = { $value } ist keine Adresse
refusal-write-callers = trennen Sie Nummern mit Kommas, oder schreiben Sie 030* für alle, die mit 030 beginnen
refusal-many-targets = { $value } steht für viele Nummern
refusal-write-one = geben Sie eine einzelne Nummer oder Adresse ein
refusal-several-targets = { $value } enthält mehrere Nummern, ein Anruf geht aber nur an eine
refusal-write-one-of = geben Sie eine davon ein
refusal-trunk-zero = { $value } hat eine 0 nach der Ländervorwahl
refusal-drop-zero = schreiben Sie { $short } ohne die 0, oder { $number }, wenn die 0 auch aus dem Ausland gewählt wird
refusal-range = { $value } ist ein Nummernbereich
refusal-no-separators = geben Sie eine einzelne Nummer ein, ohne Trennzeichen, falls { $number } gemeint ist
refusal-ambiguous = { $value } ist mehrdeutig
refusal-number-or-range = es kann eine Nummer oder ein Bereich sein
refusal-write-range = schreiben Sie { $number } für eine Nummer, oder beide Enden eines Bereichs mit .. dazwischen
refusal-one-or-several = es können eine oder mehrere Nummern sein
refusal-write-list = schreiben Sie { $number } für eine Nummer, oder { $list }, wo eine Liste erlaubt ist
refusal-day-or-month = Tag oder Monat kann zuerst stehen
refusal-no-year = { $value } enthält ein Datum ohne vierstellige Jahreszahl
refusal-no-date = { $value } enthält ein Datum, das es nicht gibt
refusal-dates-reversed = { $value } endet vor dem Beginn
refusal-no-end = { $value } enthält eine Uhrzeit ohne Ende
refusal-unknown-word = { $value } enthält das Wort { $word }, das kein englischer Tag oder Monat ist
refusal-duration = { $value } ist keine Dauer
refusal-delay = { $value } ist keine Klingeldauer
refusal-write-delay = möglich sind 1 bis 600 Sekunden
refusal-zone = { $value } ist keine Zeitzone
refusal-write-zone = schreiben Sie Kontinent und Stadt auf Englisch, etwa Europe/Berlin
refusal-summer-time = die Zeitzone { $zone } hat keine Sommerzeit; geben Sie eine Stadt an, etwa { $city }
refusal-shadowed = an { $target } geht kein Anruf, solange eine andere Weiterleitung jederzeit gilt
refusal-voicemail-first = die Weiterleitung an { $target } wartet 20 Sekunden, die Mailbox von FreePBX meldet sich aber meist nach 15; die Klingeldauer muss kürzer sein als die der Telefonanlage
refusal-office-idle = „Verfügbar“ hat eigene Weiterleitungen, daher gelten die Bürozeiten in diesem Status nicht
refusal-hours-over = die Zeiten „{ $hours }“ treten nicht mehr ein
refusal-quiet-idle = „Nicht stören“ weist Anrufe ab und leitet sie nicht an { $target } weiter
refusal-save-quiet = wählen Sie „Speichern“ unter „Nicht stören“, um das zu ändern
refusal-country-code = kein Anrufer hat die Nummer { $code }; schreiben Sie { $prefix }* für alle Nummern, die so beginnen
refusal-no-account = das Konto { $address } gibt es nicht, oder es ist gesperrt; prüfen Sie die Schreibweise
refusal-rules-ignored = die Anrufeinstellungen dieser Seite wirken nicht auf Anrufe, solange Ihr Telefon aus oder direkt mit der Telefonanlage verbunden ist; Ihr Administrator kann das ändern
refusal-no-link = der Link fehlt
refusal-bad-link = { $value } ist kein Link
refusal-write-link = er sieht etwa so aus: https://example.com/alice.ics
refusal-calendar-password = ein Kalender mit Benutzername und Passwort kann nicht gelesen werden
refusal-secret-link = verwenden Sie den geheimen Link Ihres Kalenders
refusal-no-calendar = der Link führt zu keinem Kalender; verwenden Sie den Link für das Format iCalendar (.ics)
refusal-pbx-silent = die Telefonanlage hat nicht geantwortet
refusal-wait = warten Sie und versuchen Sie es dann erneut
refusal-call-forbidden = { $number } kann nicht von dieser Seite aus angerufen werden
refusal-call-no-phone = die Telefonanlage kennt Ihr Telefon nicht
refusal-call-alias = fragen Sie Ihren Administrator
refusal-call-rate = in der letzten Minute wurden zu viele Anrufe gestartet; der nächste ist in { $seconds } Sek. möglich
refusal-call-link = die Telefonanlage ist nicht erreichbar
refusal-call-refused = die Telefonanlage lehnt den Anruf ab
refusal-call-rights = fragen Sie Ihren Administrator
refusal-suspended = der Dienst für { $domain } ist ausgesetzt
refusal-resume = wenden Sie sich an Ihren Anbieter

## Log-in

login-title = Anmelden
login-expired = Ihre Sitzung ist beendet. Melden Sie sich erneut an, um fortzufahren.
login-with-company = Mit Ihrem Firmenkonto
login-company = Ihre Adresse oder Ihre Firma
login-single-sign-on = Firmen-Anmeldung
login-other-account = Mit einem anderen Konto
login-onward = Weiter zur Anmeldung Ihrer Firma
login-with-password = Mit einem Passwort
login-account = Konto
login-password = Passwort
login-account-hint = Ihre E-Mail-Adresse oder eine Adresse wie { $example }
login-no-password = Noch kein Passwort, oder vergessen? Fragen Sie Ihren Administrator.
login-with-token = Token verwenden
login-token = Token
login-token-hint = Für Betreiber, Empfangsplätze und Wandanzeigen.
login-token-button = Mit dem Token anmelden
login-token-wrong = Dieses Token ist falsch.
login-token-ended = Dieses Token ist falsch, wurde widerrufen oder ist abgelaufen.
login-too-many = Es gab zu viele Fehlversuche. Warten Sie eine Minute und versuchen Sie es dann erneut.
login-out-here = Nur in diesem Browser abgemeldet
login-out-here-text = Dieser Browser ist abgemeldet. Die Server haben das nicht gespeichert, daher kann eine Kopie seines Cookies bis zum Ablauf der Sitzung gültig bleiben.
login-new-password = Neues Passwort
login-new-password-length = mindestens 12 Zeichen
login-new-password-again = Neues Passwort wiederholen
login-new-password-hint = Es gilt nur für diese Seiten. Ihr Telefon behält sein Passwort.

## Invitation

invitation-title = Einladung
invitation-welcome = Willkommen
invitation-welcome-name = Willkommen, { $name }
invitation-lead = Diese Seiten zeigen Ihren Status und wohin Ihre Anrufe gehen. Die Einladung lässt sich einmal verwenden.
invitation-company = Firmenkonto verwenden
invitation-company-hint = Das Konto, mit dem Sie sich dort anmelden, wird Ihr Zugang für { $address }. Sie brauchen kein neues Passwort.
invitation-password = Passwort festlegen
invitation-or-password = Oder ein Passwort festlegen
invitation-button = Passwort festlegen und anmelden
invitation-gone = Diese Einladung ist nicht gültig
invitation-gone-text = Sie wurde verwendet, ersetzt oder zurückgezogen, ist älter als 7 Tage, oder der Link ist unvollständig. Wenn Sie sie verwendet haben, melden Sie sich an. Bitten Sie sonst Ihren Administrator um eine neue Einladung.

## Account

account-lead = Sie sind als { $address } angemeldet, mit der Rolle { $role }.
account-role-user = Benutzer
account-role-reception = Empfang
account-role-administrator = Administrator
account-sessions = Sitzungen
account-since = Seit
account-session = Von { $origin }, per { $how }
account-by-password = Passwort
account-by-phone = Telefonpasswort
account-by-invitation = Einladung
account-by-single-sign-on = Firmen-Anmeldung
account-this-browser = Dieser Browser
account-end = Beenden
account-sessions-hint = Eine Sitzung endet nach 12 Stunden von selbst.
account-end-others = Alle anderen Sitzungen beenden
account-present-password = Bisheriges Passwort
account-change-password = Passwort ändern
account-no-password = Sie haben kein Passwort für diese Seiten. Um eines festzulegen, bitten Sie Ihren Administrator um eine Einladung.
account-data = Ihre Daten
account-export = Alles herunterladen, was über Sie gespeichert ist
account-password-changed = Das Passwort ist geändert, und Ihre anderen Sitzungen sind beendet.
account-session-ended = Die Sitzung ist beendet.
account-sessions-ended = Ihre anderen Sitzungen sind beendet.

## Refusals of log-ins

refusal-login-wrong = das Konto oder das Passwort ist falsch
refusal-login-check-both = prüfen Sie beides
refusal-login-missing = das Konto oder das Passwort fehlt
refusal-login-write-both = geben Sie beides ein
refusal-login-other-domain = außerhalb von { $domain } geben Sie das Konto mit seiner Domain ein
refusal-login-length = das neue Passwort hat { $length } Zeichen
refusal-login-needed-length = es braucht { $least } bis { $most }
refusal-login-monotonous = das neue Passwort hat weniger als { $least } verschiedene Zeichen
refusal-login-is-name = das neue Passwort ist Ihr Name oder Ihre Adresse
refusal-login-choose-another = wählen Sie ein anderes, etwa aus mehreren Wörtern
refusal-login-differ = die beiden neuen Passwörter stimmen nicht überein
refusal-login-twice = geben Sie zweimal dasselbe Passwort ein
refusal-login-present-wrong = das bisherige Passwort ist falsch
refusal-login-not-of-phone = geben Sie das dieser Seiten ein, nicht das Ihres Telefons
refusal-login-invitation-gone = die Einladung wurde verwendet, ersetzt oder zurückgezogen oder ist älter als 7 Tage
refusal-login-new-invitation = melden Sie sich an oder bitten Sie Ihren Administrator um eine neue Einladung
refusal-login-blocked = Sie sind gesperrt, oder zu Ihrer Adresse gibt es kein Telefonkonto
refusal-login-ask = wenden Sie sich an Ihren Administrator
refusal-login-overloaded = es werden gerade zu viele Anmeldungen geprüft
refusal-login-in-seconds = versuchen Sie es in einigen Sekunden erneut
refusal-login-no-issuer = für diesen Namen ist keine Firmen-Anmeldung eingerichtet
refusal-login-ambiguous = aus dieser E-Mail-Adresse geht Ihre Firma nicht hervor
refusal-login-name-company = geben Sie Ihre Adresse oder den Namen Ihrer Firma ein oder melden Sie sich mit einem Passwort an
refusal-login-unmatched = die Antwort des Anmeldedienstes gehört zu keiner Anmeldung, die dieser Browser in den letzten 10 Minuten begonnen hat
refusal-login-begin-again = beginnen Sie die Anmeldung von vorn
refusal-login-provider = die Firmen-Anmeldung ist fehlgeschlagen
refusal-login-try-again = versuchen Sie es erneut
refusal-login-show-text = schlägt auch das fehl, zeigen Sie diesen Text Ihrem Administrator
refusal-login-unverified = der Anmeldedienst kennt Sie, nennt aber keine bestätigte E-Mail-Adresse
refusal-login-mail-unknown = der Anmeldedienst kennt Sie als { $mail }, aber hier hat niemand diese E-Mail-Adresse, oder mehrere Personen haben sie
refusal-login-person-bound = die Person mit der E-Mail-Adresse { $mail } meldet sich mit einem anderen Firmenkonto an
refusal-login-ask-invitation = bitten Sie Ihren Administrator um eine Einladung
refusal-login-identity-taken = dieses Firmenkonto gehört einer anderen Person
refusal-login-other-account = melden Sie sich dort mit einem anderen Konto an oder wenden Sie sich an Ihren Administrator
refusal-login-cancelled = die Anmeldung wurde beim Anmeldedienst abgebrochen oder abgelehnt
refusal-login-refused = der Anmeldedienst hat die Anmeldung abgelehnt ({ $code })
refusal-login-try-or-ask = versuchen Sie es erneut oder wenden Sie sich an Ihren Administrator
refusal-login-changed = das Konto oder seine Einladung wurde gleichzeitig geändert
refusal-login-no-phone-password = Ihre Firma lässt das Passwort eines Telefons hier nicht zu
refusal-login-phone-password-closed = diese Durchwahl gehört vielleicht einer anderen Person, daher gilt das Passwort des Telefons hier nicht
refusal-login-ask-to-allow = verwenden Sie Ihr Passwort für diese Seiten oder bitten Sie einen Administrator oder Ihren Anbieter um die Freigabe
refusal-login-use-password = verwenden Sie Ihr Passwort für diese Seiten oder bitten Sie Ihren Administrator um eine Einladung
refusal-login-no-passwords = Ihre Firma lässt hier keine Passwörter zu
refusal-login-use-single-sign-on = verwenden Sie die Firmen-Anmeldung
refusal-login-token = zu einem Token gehört kein Konto
refusal-login-wrong-of-phone = der Benutzername oder das Passwort ist falsch

## The frame and the menu

frame-suspended = Der Dienst für diesen Kunden ist ausgesetzt: Status sind unbekannt; Anmeldungen, Einladungen und Verbindungen funktionieren nicht. Nichts wird gelöscht.
frame-skip = Zum Inhalt springen
frame-menu = Seiten
frame-account = Konto
frame-log-in = Anmelden
frame-log-out = Abmelden
menu-status = Mein Status
menu-colleagues = Kollegen
menu-customers = Kunden
menu-people = Personen
menu-telephony = Telefonie
menu-integrations = Integrationen
menu-company = Firma
menu-audit = Protokoll
menu-system = System

## Colleagues

colleagues-search = Suchen
colleagues-search-hint = Name, Nummer oder Abteilung suchen
colleagues-department = Abteilung
colleagues-all-departments = Alle Abteilungen
colleagues-status = Status
colleagues-any-status = Jeder Status
colleagues-count = { $count ->
    [one] 1 Person
   *[other] { $count } Personen
    }
colleagues-range = { $first } bis { $last } von { $count } Personen
colleagues-calls = Wartende Anrufe
colleagues-no-calls = Klingelnde und geparkte Anrufe erscheinen hier.
colleagues-partial = Anrufe bei Personen, die nicht auf dieser Seite stehen, können fehlen.
colleagues-all-ringing = Alle anzeigen, bei denen es klingelt
colleagues-favourites = Favoriten
colleagues-everybody = Alle
colleagues-no-department = Ohne Abteilung
colleagues-no-match = Niemand passt zur Suche.
colleagues-past-end = Die Liste endet vor dieser Seite.
colleagues-none = Im Verzeichnis steht niemand, den Sie sehen dürfen. Ein Administrator kann Personen anlegen oder importieren.
colleagues-change-list = Liste { $list } ändern
colleagues-lists = Eine Liste von Personen öffnen oder anlegen
colleagues-more = Weitere Personen
colleagues-previous = Vorherige Seite
colleagues-next = Nächste Seite
colleagues-several = Status mehrerer Personen ändern
colleagues-choose = { $name } auswählen
colleagues-all-shown = Alle angezeigten
colleagues-new-status = Neuer Status
colleagues-apply = Für die Auswahl übernehmen
colleagues-several-saved = Gespeichert. Die Telefone zeigen es sofort an.
colleagues-key-search = suchen
colleagues-key-open = besten Treffer öffnen
colleagues-key-move = bewegen
colleagues-key-back = zurück
colleagues-announce = Änderungen im Screenreader ansagen

## The details of a colleague

colleagues-close = Schließen
colleagues-all = Alle Kollegen
colleagues-call = Anrufen
colleagues-cannot-call = Die Telefonanlage kann diesen Anruf nicht für Sie aufbauen oder heranholen. Vielleicht ist Ihr Telefon oder die Telefonanlage nicht verbunden.
colleagues-dial = Wählen
colleagues-pick-up = Heranholen
colleagues-pick-up-any = Einen der Anrufe heranholen
colleagues-take = Anruf übernehmen
colleagues-favour = Zu Favoriten hinzufügen
colleagues-unfavour = Aus Favoriten entfernen
colleagues-settings = Weiterleitungen und Telefone
colleagues-set = Status setzen
colleagues-note = Notiz
colleagues-note-hint = allein oder mit einem Status
colleagues-note-example = Beim Kunden
colleagues-save-note = Nur die Notiz speichern
colleagues-saved = Gespeichert.
colleagues-note-hidden = Gespeichert, aber die Notiz erscheint erst später: Ein Telefon oder ein Programm hat den jetzigen Status mit eigener Notiz gesetzt. Damit Ihre sofort erscheint, speichern Sie sie mit einem Status.
colleagues-note-saved = Gespeichert. Der Status bleibt, wie er ist. Um die Notiz zu entfernen, speichern Sie eine leere Notiz.
colleagues-quiet-ended = Gespeichert. Dieser Status beendet „Nicht stören“, außer wenn nur die Telefonanlage es beenden kann. Eine Notiz allein hätte es bestehen lassen.
colleagues-calling = Die Telefonanlage ruft Ihr Telefon an, sofern es verbunden ist. Nehmen Sie ab, dann wird gewählt.
colleagues-several-ring = Hier klingeln mehrere Anrufe. Die Telefonanlage bestimmt, welchen Sie heranholen.
colleagues-picking-up = Die Telefonanlage ruft Ihr Telefon an, sofern es verbunden ist. Nehmen Sie ab, um den Anruf zu übernehmen.
refusal-colleague-hidden = { $who } gehört nicht zu den Personen, die Sie sehen dürfen
refusal-colleague-search = suchen Sie unter „Kollegen“
refusal-colleague-changed = { $who } gehört nicht mehr { $old }, sondern { $new }, daher ist nichts geschehen
refusal-colleague-repeat = wiederholen Sie es, wenn Sie diese Person meinen
refusal-colleague-silent = das Telefon klingelt nicht mehr
refusal-colleague-call = rufen Sie die Person stattdessen an
refusal-colleague-favourites = { $value } Favoriten sind mehr, als ein Browser speichert
refusal-colleague-remove = entfernen Sie zuerst einen Favoriten
refusal-colleague-chosen = { $value } Personen sind ausgewählt
refusal-colleague-mark = wählen Sie 1 bis { $value } Personen aus
refusal-colleague-missing = einige Server antworten nicht, daher können Personen mit diesem Status fehlen
refusal-colleague-many = es können höchstens { $value } Personen angezeigt werden
refusal-colleague-fewer = nennen Sie weniger Personen, oder öffnen Sie „Kollegen“

## Tiles

tile-forwarded = weitergeleitet
tile-withheld = Nummer unterdrückt
tile-agent = In Warteschlange { $queues }
tile-agent-paused = Pause
tile-agent-paused-for = Pause: { $reason }
tile-held = Gehalten
tile-free = Frei
tile-other = Anderer Status
tile-unknown = Unbekannt
tile-pending = noch nicht erlaubt
tile-hidden = nicht sichtbar
tile-foreign = unbekannte Person
tile-unreachable = keine Verbindung
tile-awaited = noch keine Antwort
tile-too-many = zu viele offene Anzeigen

## The wallboard

wall-title = Wandanzeige
wall-search-hint = Name, Status oder Notiz suchen
wall-people = Personen
wall-parking = Parkplätze
wall-full = Vollbild
wall-other = Andere Personen
wall-unknown = Nicht angezeigt, weil nicht genau eine Person so heißt:
wall-hidden = Nicht angezeigt, weil Ihnen die Berechtigung fehlt:
wall-choose = Wer soll angezeigt werden?
wall-lists = Personen und Listen
wall-hint = Nennen Sie Durchwahlen, Namen oder Listen, getrennt durch Kommas, oder wählen Sie eine Abteilung. Speichern Sie die Anzeige als Lesezeichen.
wall-show = Anzeigen
wall-everybody = Alle anzeigen

## Live pages

script-since = seit { $time }
script-until = bis { $time }
script-parked = Geparkt
script-parked-at = Geparkt auf { $name }
script-rings-at = Klingelt bei { $name }
script-more = und { $number } weitere
script-lost = Keine Verbindung. Dies ist der Stand von { $time }.
script-outdated = Die Server antworten nicht. Die Seite ist möglicherweise veraltet.
script-pbx-down = Es besteht keine Verbindung zur Telefonanlage. Der Status ihrer Telefone ist unbekannt, und Anrufe fehlen hier.
script-retry = Keine Verbindung. Versuchen Sie es noch einmal.

## Refusals of forms, calls and lists

refusal-as-person = melden Sie sich als Person an
refusal-nothing-chosen = es ist nichts ausgewählt
refusal-use-buttons = verwenden Sie die Schaltflächen der Seite
refusal-session-unknown = die Sitzung ist unbekannt
refusal-session-ended = die Sitzung ist beendet; melden Sie sich erneut an
refusal-stream-login = die laufende Anzeige braucht eine Anmeldung
refusal-challenge = das Passwort kann gerade nicht geprüft werden
refusal-bad-invitation = die Einladung ist ungültig
refusal-provider-silent = der Anmeldedienst hat nicht rechtzeitig geantwortet
refusal-not-served = die Domain { $domain } gibt es hier nicht
refusal-check-address = prüfen Sie die Adresse
refusal-ask-administrator = wenden Sie sich an Ihren Administrator
refusal-upgrade = dafür muss das Upgrade der Server abgeschlossen sein
refusal-remove-unneeded = entfernen Sie, was nicht mehr gebraucht wird, und versuchen Sie es erneut
refusal-slow-down = warten Sie kurz, oder schließen Sie, was nicht mehr gebraucht wird
refusal-check-password = prüfen Sie das Passwort; versuchen Sie es in { $seconds } s erneut
refusal-changed-by-others = jemand anderes ändert diese Einstellungen gerade
refusal-no-leader = die Server nehmen gerade keine Änderungen an; es wurde nichts geändert
refusal-restarting = der Server wird gerade gestartet oder beendet
refusal-no-majority = der Server kommt nicht nach oder erreicht die anderen Server nicht
refusal-leaderless = die Server mit diesen Daten sind gerade nicht bereit
refusal-overloaded = der Server ist überlastet
refusal-billing = die Kontenverwaltung antwortet nicht
refusal-long-note = die Notiz hat { $bytes } Bytes
refusal-limit = die Grenze liegt bei { $limit }
refusal-at-most-bytes = erlaubt sind höchstens { $limit } Bytes
refusal-other-account = { $address } gehört inzwischen zu einem anderen Konto
refusal-customer-suspended = der Dienst ist für diesen Kunden gesperrt
refusal-token-phone = ein Token hat kein Telefon
refusal-other-pbx = die Person hat eine andere Telefonanlage
refusal-dial = wählen Sie die Nummer an Ihrem Telefon
refusal-dial-or-add = wählen Sie die Nummer am Telefon, oder lassen Sie sie freigeben
refusal-no-calls = die Telefonanlage startet keine Anrufe von dieser Seite
refusal-no-pickup = Anrufe können von dieser Seite nicht übernommen werden
refusal-enable-calls = wenden Sie sich an Ihren Administrator
refusal-not-watching = { $user } darf den Status von { $other } nicht sehen
refusal-list-follows-directory = { $list } folgt dem Verzeichnis
refusal-change-people-there = ändern Sie die Personen dort
refusal-stored-list-unread = die gespeicherte Liste kann nicht gelesen werden: { $reason }
refusal-list-unchanged = die Liste bliebe unverändert
refusal-change-list = fügen Sie Personen hinzu, die ihr fehlen, oder entfernen Sie Personen, die sie enthält
refusal-foreign-list = { $address } ist eine Liste einer anderen Domain
refusal-own-list = nennen Sie ihre Personen oder eine Liste Ihrer Domain
refusal-no-people = { $value } enthält keine Personen
refusal-name-department = nennen Sie eine Abteilung des Verzeichnisses
refusal-name-foreign-department = nennen Sie eine Abteilung des Verzeichnisses, in einer anderen Domain als department.NAME@DOMAIN
refusal-unknown-name = { $value } ist keine Person, Liste oder Abteilung
refusal-spelling-or-address = prüfen Sie die Schreibweise, oder schreiben Sie { $address }, wenn das eine Adresse ohne Konto ist
refusal-no-single-person = der Name { $name } gehört nicht genau einer Person
refusal-write-domain = schreiben Sie die Adresse mit ihrer Domain
refusal-lists-unread = die Listen können gerade nicht gelesen werden
refusal-live-pages = auf diesem Server sind zu viele Seiten geöffnet
refusal-large-rules = die Anrufeinstellungen haben { $bytes } Bytes, mehr als { $limit }
refusal-remove-some = entfernen Sie einige davon
refusal-reverse-zone = die Zeitzone { $zone } hat das umgekehrte Vorzeichen ihres Abstands zu UTC und keine Sommerzeit; nennen Sie eine Stadt
refusal-every-day = { $times } gilt an jedem Tag; schreiben Sie ein Komma statt des Semikolons, wenn nur die Tage von „{ $days }“ gemeint sind
refusal-list-as-caller = { $list } ist eine Liste und steht hier nicht für ihre Mitglieder; nennen Sie diese einzeln
refusal-other-domain = { $other } ist eine andere Domain als { $domain }; prüfen Sie die Schreibweise
refusal-domain-spelling = prüfen Sie die Schreibweise
refusal-only-domain = die Domain { $domain } gibt es hier nicht; verwenden Sie { $other }
refusal-wrong-passwords = zu viele falsche Passwörter von dieser Adresse; warten Sie eine Minute
refusal-renumbered = diese Durchwahl wird gerade geändert oder entfernt
refusal-doubt = ein Konto mit diesem Namen ist nicht bekannt
refusal-write-doubted = schreiben Sie Kommas zwischen Namen, oder { $address } für eine Person

## Refusals of calendars

refusal-calendar-file = die Optionen eines als Datei gesendeten Kalenders ändern sich nur mit der Datei; senden Sie sie erneut, oder geben Sie hier einen Link ein
refusal-server-answers = der Server antwortet mit { $status }
refusal-no-connection = keine Verbindung oder keine Antwort
refusal-slow-server = keine vollständige Antwort innerhalb von { $seconds } s
refusal-no-host = der Server wurde nicht gefunden
refusal-private-host = der Server hat keine öffentliche Adresse
refusal-private-address = die Adresse { $address } ist nicht öffentlich; nur der Betreiber kann ihr Netz freigeben
refusal-calendar-networks = die Einstellung manager.calendar_networks nennt die freigegebenen privaten Netze
refusal-calendar-owner = auch abgelehnte Termine zählen, weil Ihre E-Mail-Adresse unbekannt ist; wenden Sie sich an Ihren Administrator

## Refusals of typed addresses, numbers and patterns

refusal-write-address = schreiben Sie eine Adresse wie { $example }
refusal-address-like = { $value } ist keine Adresse wie { $example }
refusal-no-user = der Name vor dem @ fehlt
refusal-no-at = nötig sind ein Name und eine Domain mit einem @ dazwischen
refusal-double-at = { $value } enthält zwei @ hintereinander
refusal-two-ats = sie enthält mehr als ein @
refusal-bad-domain = die Domain fehlt oder enthält andere Zeichen als Buchstaben, Ziffern, Bindestriche und Punkte
refusal-several-users = { $value } steht für mehrere Personen
refusal-address-or-domain = schreiben Sie eine Adresse, oder eine Domain als @example.com
refusal-whole-domain = { $value } ist eine ganze Domain
refusal-one-address = schreiben Sie eine Adresse, etwa { $example }
refusal-no-tel = { $value } ist keine tel-Adresse
refusal-no-sip = { $value } ist keine SIP-Adresse
refusal-escape = { $value } enthält Zeichen, die in einer Adresse kodiert werden müssen; schreiben Sie é als %C3%A9
refusal-headers = { $value } enthält Header oder eine Methode, die ein Anruf nicht haben darf; entfernen Sie diese
refusal-unknown-callers = { $value } steht für unbekannte Anrufer, die auf keiner Liste stehen
refusal-write-prefix = schreiben Sie * für alle Anrufer, 12* für eine Vorwahl, oder eine Nummer
refusal-no-prefix = { $value } ist weder die Nummer eines Anrufers noch eine Vorwahl
refusal-write-caller = schreiben Sie 100, sip:alice@example.com oder ein Muster wie _1XXX
refusal-dropped-digits = bei { $value } hat eine Tabellenkalkulation die letzten Ziffern entfernt
refusal-cell-as-text = formatieren Sie die Zelle als Text, und schreiben Sie die Nummer erneut
refusal-bad-range = { $value } ist ein Bereich, dessen letzte Nummer nicht die höhere ist oder eine andere Länge hat
refusal-full-range = schreiben Sie beide Nummern aus, wie in 101..110, und einen Bereich je Länge
refusal-write-number-or-range = schreiben Sie { $number } für eine Nummer oder { $range } für den Bereich
refusal-long-range = { $value } hat mehr als { $limit } Nummern
refusal-shorter-range = schreiben Sie einen kürzeren Bereich
refusal-only-country = { $value } ist eine Ländervorwahl ohne Nummer
refusal-no-spaces = schreiben Sie die Nummer in Anführungszeichen oder ohne Leerzeichen
refusal-pattern-here = { $value } ist ein Muster, und hier sind nur einzelne Personen möglich
refusal-range-like = schreiben Sie einen Bereich wie 100..199
refusal-wildcard-here = { $value } enthält einen Platzhalter, und hier sind nur einzelne Personen möglich
refusal-their-addresses = schreiben Sie deren Adressen
refusal-scheme = sie beginnt nicht mit sip:, sips: oder pres:
refusal-slashes = die zwei Schrägstriche gehören zu Webadressen
refusal-number-domain = eine Telefonnummer braucht eine Domain
refusal-pattern-end = { $value } hat Zeichen nach . oder !, die ein Muster beenden; entfernen Sie sie, oder schreiben Sie [.] oder [!]
refusal-pattern-empty = { $value } ist leer; schreiben Sie zum Beispiel _2XX
refusal-pattern-long = { $value } beschreibt mehr als 64 Zeichen; beenden Sie das Muster früher mit . oder !
refusal-empty-brackets = { $value } hat leere Klammern; schreiben Sie die Ziffern hinein, wie [1-5]
refusal-pattern-characters = { $value } enthält Zeichen, die keine Nummer hat; erlaubt sind Ziffern, X, Z, N, [1-5], . und !
refusal-open-bracket = { $value } enthält [ ohne ]
refusal-like-pattern = { $value } sieht wie ein Muster aus
refusal-pattern-or-digits = schreiben Sie _ vor ein Muster, wie in _1XX, oder eine Nummer nur aus Ziffern
refusal-user-or-range = es kann eine Person, ein Bereich oder ein Muster sein
refusal-range-without-domain = schreiben Sie einen Bereich ohne Domain, oder { $address } für eine Person
refusal-wildcard-domain = { $value } hat einen Platzhalter in der Domain
refusal-each-domain = nennen Sie jede Domain einzeln, wie *@example.com
refusal-no-domain = { $value } hat keine gültige Domain
refusal-several-patterns = es können ein oder mehrere Muster sein
refusal-one-pattern = schreiben Sie ein Muster ohne Leerzeichen, oder Kommas zwischen mehreren
refusal-pattern-star = { $value } endet mit *, das in einem Muster die Sterntaste bedeutet
refusal-write-star = schreiben Sie stattdessen ! oder [*]
refusal-wildcard-part = { $value } hat einen Platzhalter in einem Teil der Adresse
refusal-domain-or-pattern = schreiben Sie *@example.com für eine Domain, oder ein Muster wie _1XX ohne Domain

## Refusals of typed hours

refusal-several-hours = { $value } enthält mehrere Zeitangaben
refusal-open-begin = { $value } hat einen Anfang ohne Ende
refusal-last-day = nennen Sie auch den letzten Tag, wie in 2027-01-04 - 2099-12-31
refusal-never-holds = { $value } gilt nie, weil kein Datum auf einen der Wochentage fällt
refusal-semicolon = schreiben Sie ; zwischen Daten und Wochentage, die jeweils für sich gelten
refusal-open-dates = { $value } hat einen Zeitraum ohne Ende
refusal-open-days = { $value } hat eine Folge von Tagen ohne Ende
refusal-mixed-span = { $value } hat einen Zeitraum, der nicht von Tag zu Tag oder von Datum zu Datum führt
refusal-span-time = { $value } hat einen Zeitraum, dessen letzter Tag keine Uhrzeit hat
refusal-span-reversed = { $value } hat einen Zeitraum, der nicht nach seinem Anfang endet
refusal-begin-noon = der Anfang kann vor oder nach Mittag liegen
refusal-end-noon = das Ende kann am Nachmittag oder am nächsten Morgen liegen
refusal-noon = es kann vor oder nach Mittag sein
refusal-write-either = schreiben Sie { $one } oder { $other }
refusal-one-am = { $value } hat am oder pm nur bei einer von zwei Uhrzeiten
refusal-same-times = { $value } hat Zeiten, deren Anfang und Ende gleich sind
refusal-together = Daten, Tage und Uhrzeiten können zusammengehören oder jeweils für sich gelten
refusal-write-order = schreiben Sie erst Daten, dann Tage, dann Uhrzeiten, wenn sie zusammengehören, und sonst ; dazwischen
refusal-am-hour = { $value } hat vor am oder pm eine Stunde außerhalb von 1 bis 12
refusal-bad-time = { $value } hat eine Uhrzeit außerhalb von 00:00 bis 24:00
refusal-stray-number = { $value } enthält { $number }, das weder Datum noch Uhrzeit ist
refusal-stray-sign = { $value } enthält { $sign }, wo ein Datum, ein Tag oder eine Uhrzeit stehen muss
refusal-only-month = { $value } hat einen Monat ohne Tag
refusal-large-number = { $value } enthält eine zu große Zahl
refusal-pattern-remedy = {""}

## Refusals that the pages seldom show

refusal-no-manager = kein Manager antwortet ({ $addresses })
refusal-retry-soon = versuchen Sie es in einigen Sekunden erneut
refusal-request-rate = es gibt mehr Anfragen, als `http.rate` erlaubt
refusal-start-newer-release = starten Sie dort die neuere Version und schließen Sie das Upgrade erneut ab
refusal-list-pbxs = `GET /v1/pbxs` listet sie auf
refusal-list-connectors = `GET /v1/connectors` listet sie auf
refusal-list-tenants = `GET /v1/tenants` listet sie auf
refusal-name-pbx-domain = nennen Sie die der Telefonanlage mit `domain`
refusal-operator-field = `{ $field }` gilt nur für eine Telefonanlage, die der Betreiber einträgt
refusal-operator-state = den Zustand des Clusters sieht nur der Betreiber
refusal-put-calendar = `PUT /v1/calendars/{ $uri }` legt einen an
refusal-find-people = `GET /v1/people?search=` findet Personen, und `POST /v1/people` legt eine Person an
refusal-person-exists = eine Person hat die Adresse { $address } bereits
refusal-change-or-erase = bearbeiten Sie diese Person, oder löschen Sie sie zuerst
refusal-no-person = im Verzeichnis gibt es keine Person mit der Adresse { $address }
refusal-check-or-add = prüfen Sie die Adresse, oder fügen Sie die Person hinzu
refusal-bad-person-address = das ist keine einzelne Durchwahl oder Adresse wie 101 oder anna
refusal-text-length = die Angabe „{ $field }“ hat { $count } Zeichen
refusal-name-has-field = für den Namen der Person gibt es ein eigenes Feld
refusal-no-mail-address = { $value } ist keine einzelne E-Mail-Adresse
refusal-write-mail = schreiben Sie sie wie anna@example.com
refusal-foreign-domain = die Domain { $domain } gehört nicht zu dieser Anmeldung
refusal-use-domain = verwenden Sie eine Domain, für die Sie angemeldet sind
refusal-being-erased = die Person, die { $address } bisher hatte, wird gerade gelöscht
refusal-no-alias = { $value } ist weder eine Nummer noch eine Adresse
refusal-write-alias = schreiben Sie zum Beispiel 101, +43 1 2345 oder anna
refusal-many-aliases = { $address } hat mehr als { $limit } weitere Nummern
refusal-remove-aliases = entfernen Sie einige davon
refusal-main-address-taken = { $address } ist die Durchwahl oder Adresse einer anderen Person
refusal-merge-or-erase = führen Sie die beiden Einträge zusammen, oder löschen Sie zuerst die andere Person
refusal-alias-taken = { $address } ist eine weitere Nummer oder der Benutzername von { $owner }
refusal-remove-from-person = entfernen Sie die Angabe zuerst bei dieser Person
refusal-no-phone-account = { $address } hat kein Telefonkonto
refusal-password-of-login = das gespeicherte Telefonpasswort gilt nur mit dem bisherigen Benutzernamen
refusal-set-sip-password = geben Sie auch das Telefonpasswort ein
refusal-people-limit = { $tenant } hätte { $people } Personen, die Grenze liegt aber bei { $limit }
refusal-erase-leavers = löschen Sie ausgeschiedene Personen, oder bitten Sie Ihren Anbieter um eine höhere Grenze
refusal-write-among = nennen Sie eine dieser Personen: { $people }
refusal-no-such-name = keine Person hat den Namen { $name }
refusal-did-you-mean = meinen Sie { $people }?
refusal-bad-extension = die neue Durchwahl ist keine einzelne Nummer oder Adresse wie 101 oder anna
refusal-name-needs-swap = den Namen einer Person können Sie nur zum Tauschen angeben
refusal-no-pair = es ist kein Paar ausgewählt
refusal-choose-pair = wählen Sie eine Person und ihre Durchwahl
refusal-no-new-extension = { $value } ist keine neue Durchwahl für { $address }
refusal-write-other-number = geben Sie eine einzelne andere Nummer ein, etwa 205
refusal-no-swap-partner = keine Person hat die Durchwahl { $address }
refusal-without-swap = ändern Sie die Durchwahl, ohne zu tauschen
refusal-extension-supplied = die Konten Ihres Anbieters legen fest, wer { $address } hat
refusal-change-extension-there = lassen Sie die Durchwahl dort ändern
refusal-check-person-address = prüfen Sie die Adresse
refusal-is-alias = { $address } ist eine weitere Nummer oder ein Benutzername
refusal-name-main-address = nennen Sie die Durchwahl der Person, oder ändern Sie ihre weiteren Nummern
refusal-being-changed = { $address } wird gerade gelöscht oder auf eine andere Durchwahl umgestellt
refusal-alias-of-other = { $address } ist eine weitere Nummer oder der Benutzername einer anderen Person
refusal-extension-of = { $address } ist die Durchwahl von { $name }
refusal-extension-of-other = { $address } ist die Durchwahl einer anderen Person
refusal-swap-or-merge = tauschen Sie die Durchwahlen, führen Sie die Einträge zusammen, wenn es dieselbe Person ist, oder geben Sie der anderen Person eine andere Durchwahl
refusal-named-twice = { $address } ist zweimal genannt
refusal-name-other-entry = nennen Sie den anderen Eintrag dieser Person
refusal-merge-domains = { $other } liegt in einer anderen Domain als { $address }, und dort gelten andere Regeln
refusal-erase-and-alias = löschen Sie einen Eintrag, und tragen Sie seine Adresse beim anderen unter „Weitere Nummern“ ein
refusal-merge-supplied = das Konto { $address } würde den zweiten Eintrag wieder anlegen
refusal-remove-account-first = lassen Sie es zuerst von Ihrem Anbieter entfernen, oder behalten Sie diese Adresse
refusal-merge-two-users = das Benutzerverzeichnis Ihrer Firma, etwa Entra oder Okta, hat für jeden der beiden Einträge einen Benutzer
refusal-delete-one-user = wenn es wirklich dieselbe Person ist, löschen Sie dort zuerst einen der beiden
refusal-bad-pair = { $person } und { $entry } sind kein Paar aus einer Person ohne Durchwahl und einer aktiven Durchwahl
refusal-merge-on-page = um die Nummer einer ausgeschiedenen Person weiterzugeben, löschen Sie diese Person und importieren Sie die Telefonanlage erneut; auf der Seite einer Person können Sie zwei beliebige Einträge zusammenführen
refusal-in-two-pairs = { $address } kommt in zwei Paaren vor
refusal-keep-one-pair = behalten Sie eines davon
refusal-pair-changed = { $address } gehört inzwischen einer anderen Person als in der Liste der Paare
refusal-read-pairs-again = öffnen Sie die Liste erneut; es wurde nichts geändert
refusal-end-passed = das Ende liegt in der Vergangenheit
refusal-write-later-end = wählen Sie einen späteren Tag, oder lassen Sie das Feld leer
refusal-person-blocked = { $address } ist gesperrt
refusal-end-block = ein Administrator muss zuerst die Sperre aufheben
refusal-add-person = fügen Sie zuerst die Person hinzu
refusal-no-token-name = { $value } ist als Name eines Tokens nicht möglich
refusal-write-token-name = schreiben Sie 1 bis { $limit } Zeichen ohne @
refusal-token-exists = es gibt bereits ein Token { $name }
refusal-rename-or-revoke = wählen Sie einen anderen Namen, oder widerrufen Sie dieses Token
refusal-no-account-name = { $value } ist nicht der Name eines Kontos
refusal-write-future-account = schreiben Sie { $address }, wenn eine Liste oder ein künftiges Konto gemeint ist
refusal-address-of-user = { $address } ist die Adresse einer Person und kann deshalb keine Liste sein
refusal-other-list-address = geben Sie der Liste eine Adresse, die keine Person hat
refusal-address-of-list = { $address } ist die Adresse einer Liste
refusal-other-extension-than-list = wählen Sie eine andere Durchwahl, oder entfernen Sie zuerst die Liste
refusal-other-address-than-list = wählen Sie eine andere Adresse, oder entfernen Sie zuerst die Liste
refusal-list-too-long = die Liste hat mehr als die erlaubten { $limit } Einträge
refusal-several-lists = verwenden Sie mehrere Listen
refusal-list-entries = die Liste { $address } hat { $entries } Einträge
refusal-rule-reversed = die Regel endet vor ihrem Beginn
refusal-swap-times = tauschen Sie Beginn und Ende
refusal-except-all = { $value } als Ausnahme lässt niemanden übrig
refusal-remove-exception = entfernen Sie die Ausnahme oder die Regel
refusal-except-stranger = die Ausnahme { $value } gehört nicht zu den Personen, für die die Regel gilt
refusal-correct-exception = korrigieren oder entfernen Sie die Ausnahme, oder lassen Sie die Regel für mehr Personen gelten
refusal-rule-ended = die Regel ist bereits abgelaufen ({ $until })
refusal-rule-empty = die Ausnahmen lassen in der Regel niemanden übrig
refusal-rule-shows-more = { $watcher } sieht durch die Regel { $rule } weiterhin mehr
refusal-rule-handles = für { $watcher } hat weiterhin die Regel { $rule } Vorrang
refusal-remove-or-except = entfernen Sie jene Regel, oder geben Sie ihr eine Ausnahme
refusal-rule-outweighs = die Regel hat Vorrang vor { $rule }: nehmen Sie jene Domain aus, wenn deren Regel gelten soll
refusal-and-more = { $first } und { $more } weitere
refusal-file-encoding = die Datei ist nicht in UTF-8 gespeichert und wird als Windows-1252 gelesen: wählen Sie ihren Zeichensatz, wenn Namen falsch aussehen
refusal-file-no-rows = die Datei hat keine Zeile mit einer Durchwahl oder Adresse
refusal-write-rows = schreiben Sie unter die Kopfzeile eine Zeile je Person
refusal-file-no-header = keine Zeile nennt eine Spalte mit der Durchwahl oder Adresse
refusal-choose-column = wählen Sie, welche Spalte sie enthält, oder beginnen Sie mit einer Zeile wie Durchwahl;Name;Abteilung;E-Mail
refusal-header-is-person = die erste Zeile ist eine Person, { $address }, und benennt keine Spalten
refusal-add-header = beginnen Sie die Datei mit einer Zeile wie Durchwahl;Name;Abteilung;E-Mail
refusal-maybe-listed-twice = es gibt Personen ohne Durchwahl und Durchwahlen ohne Person, manche sind also vielleicht doppelt eingetragen; ordnen Sie sie auf der Seite „Personen“ einander zu
refusal-no-sip-passwords = neue Personen ohne SIP-Passwort: { $count }; ihre Telefone brauchen eines, wenn nicht die Telefonanlage die Passwörter prüft
refusal-columns-alike = für { $one } und { $other } ist dieselbe Bedeutung gewählt
refusal-choose-one-column = wählen Sie eine der beiden Spalten
refusal-columns-unread = diese Spalten werden nicht gelesen
refusal-columns-kept = diese Spalten werden so gelesen wie bei einem früheren Import gewählt
refusal-column-role = die Spalte `role` enthält die Rollen eines anderen Systems und wird nicht gelesen: wählen Sie ihre Bedeutung oder nennen Sie sie `vedette_role`, um sie zu verwenden
refusal-column-voicemail = E-Mail-Adressen werden auch aus `{ $column }` gelesen, und mit einer E-Mail-Adresse kann sich eine Person anmelden: prüfen Sie, ob jede der Person selbst gehört
refusal-address-from-mail = die Datei hat keine Spalte mit Durchwahlen, daher bekommt eine neue Person ihre E-Mail-Adresse als Adresse, wenn diese in der SIP-Domain liegt
refusal-address-from-phone = die Datei hat keine Spalte mit Durchwahlen, daher bekommt eine neue Person die Nummer in `{ $column }` als Adresse, sonst ihre E-Mail-Adresse, wenn diese in der SIP-Domain liegt
refusal-lines-odd-cells = weitere Zellen sind nicht lesbar und werden ausgelassen, in diesen Zeilen
refusal-lines-header = diese Zeilen wiederholen die Kopfzeile
refusal-lines-devices = diese Zeilen sind weitere Geräte einer Durchwahl und werden übersprungen
refusal-lines-totals = diese Zeilen sind Summen oder Überschriften und werden übersprungen
refusal-lines-shared-phone = diese Zeilen haben dieselbe geschäftliche Rufnummer, daher wird sie nicht als ihre Adresse verwendet
refusal-lines-no-number = die Durchwahl in diesen Zeilen ist keine Nummer
refusal-lines-roles = eine Spalte `vedette_role` kann user, reception und administrator enthalten; die Rollen in diesen Zeilen werden übergangen
refusal-nothing-changed = es wurde nichts geändert
refusal-lines-unmatched = diese Zeilen haben keine lesbare Nummer, E-Mail-Adresse oder Kennung, daher gelten ihre Personen vielleicht als fehlend
refusal-setting = {""}
refusal-no-number = { $value } ist keine Nummer
refusal-write-number-or-pattern = schreiben Sie eine Nummer wie 600, einen Bereich wie 100..199 oder ein Muster wie _1XX
refusal-no-dialplan-name = { $value } ist im Wählplan nicht möglich; verwenden Sie Buchstaben, Ziffern und *#+-_.
refusal-no-name-template = { $value } ist kein einzelner Name mit { $placeholder }; schreiben Sie zum Beispiel { $example }
refusal-pbx-dnd-works = die Telefonanlage gewährt die Rechte, und ihre Besetztlampen zeigen „Nicht stören“
refusal-pbx-no-dnd-device = kein Hint enthält das Gerät { $device }; nur FreePBX gleicht „Nicht stören“ ab
refusal-pbx-no-queues = die Telefonanlage hat keine Warteschlangen; laden Sie ihr Modul app_queue
refusal-pbx-queues-work = die Telefonanlage nennt ihre Warteschlangen; ohne `agent` in `read`, was sich nicht testen lässt, erscheinen Änderungen eine Minute später
refusal-pbx-grants = die Telefonanlage gewährt das Recht
refusal-pbx-rights-unread = nicht getestet: die Rechte des Benutzers konnten nicht gelesen werden
refusal-pbx-wrong-channel = das Telefon des Anrufers, { $channel }, steht in keinem Hint der Telefonanlage, deren Telefone Namen wie { $phone } haben; korrigieren Sie „Kanal des eigenen Telefons“
refusal-pbx-slot-forbidden = Anrufe funktionieren, aber ein auf { $slot } geparkter Anruf kann nicht übernommen werden; ergänzen Sie die Parkplätze unter „Nummern, die angerufen werden dürfen“
refusal-pbx-needs-right = die Telefonanlage erlaubt es nicht; ergänzen Sie `{ $right }` bei `write` in manager.conf, und führen Sie `manager reload` aus; die Verbindung übernimmt neue Rechte nach spätestens 30 Sek.
refusal-pbx-needs-rights = die Telefonanlage erlaubt es nicht; ergänzen Sie `{ $one }` und `{ $other }` bei `write` in manager.conf, und führen Sie `manager reload` aus; die Verbindung übernimmt neue Rechte nach spätestens 30 Sek.
refusal-pbx-has-context = die Telefonanlage gewährt das Recht und hat den Kontext { $context }
refusal-pbx-lacks-context = im Wählplan der Telefonanlage fehlt der Kontext { $context }; korrigieren Sie „Kontext des Wählplans“
refusal-pbx-has-prefix = die Telefonanlage gewährt das Recht und hat das Präfix { $prefix } in { $context }
refusal-pbx-lacks-prefix = im Wählplan der Telefonanlage fehlt das Präfix { $prefix } in { $context }; korrigieren Sie „Präfix zum Heranholen“
refusal-pbx-dialplan-unknown = die Telefonanlage gewährt das Recht, aber ihr Wählplan ist nicht getestet; versuchen Sie einen Anruf, oder laden Sie ihr Modul func_dialplan
refusal-write-instead = schreiben Sie { $address }
refusal-bad-escape = auf jedes % müssen zwei Hexadezimalziffern folgen, und % selbst schreibt man %25
refusal-user-space = der Name vor dem @ beginnt oder endet mit einem Leerzeichen
refusal-user-bracket = der Name vor dem @ enthält ein Anführungszeichen oder eine Klammer ({ $character })
refusal-user-invisible = der Name vor dem @ enthält das unsichtbare Zeichen U+{ $code }

## Administration: the tabs, and the words of several pages

admin-tab-directory = Verzeichnis
admin-tab-import = Import
admin-tab-invitations = Einladungen
admin-tab-chart = Tag und Woche
admin-tab-pbx = Telefonanlage
admin-tab-lists = Listen
admin-tab-rules = Sichtbarkeit
admin-tab-why = Wer sieht was
admin-tab-subscriptions = Abonnements
admin-tab-connectors = Konnektoren
admin-tab-login = Anmeldung
admin-tab-scim = Verzeichnisabgleich
admin-tab-tokens = Tokens
admin-tab-overview = Übersicht
admin-tab-cluster = Cluster
admin-tabs = Seiten dieses Bereichs
admin-save = Speichern
admin-cancel = Abbrechen
admin-name = Name
admin-person = Person
admin-saved = Gespeichert.
admin-domain = Domain
admin-show = Anzeigen
admin-department = Abteilung
admin-mail = E-Mail-Adresse
admin-extension = Durchwahl
admin-number = Durchwahl
admin-no-number = keine Nummer
admin-role = Rolle
admin-has-left = ausgeschieden
admin-of-domain = { $title } von { $domain }

## Administration: the notice after a change

admin-done-removed = Entfernt.
admin-done-revoked = Das Token ist widerrufen, und jeder Server lehnt es ab.
admin-done-logged-out = Abgemeldet.
admin-done-reset = Die Anmeldung ist zurückgesetzt, und alle Sitzungen sind beendet. Senden Sie eine neue Einladung.
admin-done-erased = Die Person ist gelöscht. Die Adresse kann neu vergeben werden.
admin-done-at-pbx = Die Person ist gelöscht. Entfernen Sie die Durchwahl auch in der Telefonanlage; sonst sieht die nächste Person mit dieser Durchwahl die Anrufe, die bis dahin eingehen.
admin-done-erasing = Die Person wird gelöscht. Die Adresse ist frei, sobald die Person nicht mehr in dieser Liste steht.
admin-done-returning = Die Daten der Person sind gelöscht, aber das Konto steht noch in der Kontendatei oder der Kontenverwaltung. Die Person wird daher wieder erscheinen. Entfernen Sie das Konto dort.
admin-done-unchecked = Die Person ist gelöscht, aber die Kontenverwaltung hat nicht geantwortet. Steht das Konto noch dort, erscheint die Person wieder.
admin-done-renumbered = Die Durchwahl ist geändert. Geben Sie dem Telefon die neue Nummer und ein neues Passwort, hier oder dort, wo sein Konto verwaltet wird. Nach einem Tausch gilt das für beide Telefone.
admin-done-merged = Die beiden Einträge sind jetzt eine Person.

## Administration: clauses of refusals, without a full stop

admin-no-single-person = { $name } ist nicht der Name genau einer Person
admin-write-extension = geben Sie die Durchwahl oder die Adresse ein
admin-no-zone = { $value } ist keine Zeitzone
admin-write-zone = schreiben Sie zum Beispiel Europe/Berlin
admin-no-date = { $value } ist kein Datum
admin-write-date = schreiben Sie zum Beispiel 2026-03-01
admin-taken = { $what ->
    [list] die Liste { $name } gibt es bereits
    [connector] den Konnektor { $name } gibt es bereits
   *[other] { $name } gibt es bereits
    }
admin-taken-remedy = { $what ->
    [list] wählen Sie einen anderen Namen, oder öffnen Sie diese Liste
    [connector] wählen Sie einen anderen Namen, oder öffnen Sie diesen Konnektor
   *[other] wählen Sie einen anderen Namen, oder öffnen Sie diesen Eintrag
    }
admin-missing = { $what ->
    [person] die Person { $name } gibt es nicht
    [department] die Abteilung { $name } gibt es nicht
    [connector] den Konnektor { $name } gibt es nicht
    [domain] die Domain { $name } gibt es nicht
   *[other] { $name } gibt es nicht
    }
admin-missing-cause = vielleicht wurde der Eintrag entfernt
admin-outdated = es wurde nichts gespeichert, weil dieser Eintrag seit dem Öffnen der Seite geändert oder entfernt wurde
admin-outdated-remedy = öffnen Sie den Eintrag erneut und wiederholen Sie Ihre Änderung

## Administration: the list of people

admin-people-questions = { $count ->
    [one] 1 offene Frage
   *[other] { $count } offene Fragen
    }
admin-people-unpaired = { $count } ohne Durchwahl
admin-people-search-hint = Name, Durchwahl oder E-Mail-Adresse
admin-person-new = Person hinzufügen
admin-people-none = Es gibt noch keine Personen
admin-people-none-hint = Übernehmen Sie die Personen aus einer Personalliste oder der Telefonanlage, oder lassen Sie sie von Entra oder Okta aktuell halten.
admin-import-title = Personen importieren
admin-people-sync = Verzeichnisabgleich einrichten
admin-people-phone = Telefon
admin-people-login = Anmeldung
admin-people-question = offene Frage
admin-people-other-number = andere Durchwahl gemeldet
admin-people-registered = verbunden
admin-people-pages = Seiten der Liste
admin-people-previous = Zurück
admin-people-next = Weiter
admin-people-range = { $first } bis { $last } von { $count }
admin-people-doubles = Personen ohne Durchwahl zuordnen
admin-people-erasing = wird gelöscht
admin-people-blocked = gesperrt
admin-people-single-sign-on = Firmen-Anmeldung
admin-people-own-password = Eigenes Passwort
admin-people-invited = Eingeladen
admin-people-phone-password = Telefonpasswort
admin-people-no-login = Nicht eingerichtet

## Administration: one person

admin-person-unapplied = Ihr Benutzerverzeichnis nennt für diese Person die Nummer { $number }. Sie wird nicht übernommen, weil die Nummern aus der Telefonanlage oder den Konten stammen oder weil jemand anderes sie hat.
admin-person-uses-issuer = Die Person verwendet die Firmen-Anmeldung bei { $issuer }.
admin-person-end-session = Sitzung von { $origin } vom { $time } beenden
admin-person-session = Von { $origin }
admin-person-status = Status und Weiterleitungen
admin-person-erasing = Diese Person wird gerade gelöscht.
admin-person-no-account = Der Anbieter hat für diese Person kein Konto mehr.
admin-person-not-listed = Die Personalliste, der Verzeichnisabgleich oder die Telefonanlage enthält diese Person nicht mehr.
admin-person-hidden = Kollegen sehen die Person nicht. Die Daten bleiben erhalten, bis sie gelöscht werden.
admin-person-returns = Ein Import, der die Person enthält, holt sie zurück.
admin-person-question = Zu dieser Person ist eine Frage offen; das Telefonpasswort gilt daher für diese Seiten möglicherweise nicht.
admin-person-answer = Frage beantworten
admin-person-closed = Eine andere Person kennt möglicherweise das Telefonpasswort dieser Durchwahl, daher gilt es für diese Seiten nicht. Ändern Sie das Passwort, oder stellen Sie sicher, dass nur diese Person es kennt.
admin-person-allow = Telefonpasswort wieder zulassen
admin-person-details = Angaben
admin-person-supplied = Das Konto dieser Person beim Anbieter überschreibt Name, Abteilung, E-Mail-Adresse und Nummern, soweit es diese enthält.
admin-person-synced = Ändern Sie Name, Abteilung und E-Mail-Adresse in Ihrem Benutzerverzeichnis. Der Verzeichnisabgleich überschreibt sie hier.
admin-person-numbers = Weitere Nummern
admin-person-numbers-hint = etwa die vollständige Rufnummer, mit Kommas getrennt
admin-person-confirm-own = Das sind Sie selbst. Möchten Sie Ihren eigenen Zugang zur Verwaltung aufgeben?
admin-person-user = Benutzer
admin-person-reception = Empfang
admin-person-administrator = Administrator
admin-person-keep-password = leer lassen, um es zu behalten
admin-person-password-hint = das SIP-Passwort, sofern nicht die Telefonanlage es prüft
admin-person-ends-invitations = Eine Sperre oder eine niedrigere Rolle beendet die offenen Einladungen, die dieser Administrator erstellt hat. Senden Sie sie danach erneut.
admin-person-blocked = Gesperrt
admin-person-blocked-hint = keine Anmeldung und keine Weiterleitungen; um Anrufe zu verhindern, sperren Sie die Durchwahl auch in der Telefonanlage
admin-person-blocked-provider = keine Anmeldung; Telefone sperrt der Anbieter, der auch ihre Passwörter ändert
admin-person-more = Weitere Einstellungen für Telefone
admin-person-user-name = Benutzername im Telefon
admin-person-user-name-hint = falls er nicht die Durchwahl ist
admin-person-is-pbx = Dies ist eine Telefonanlage, die die Anrufe aller Personen melden darf
admin-person-remove-password = Telefonpasswort entfernen
admin-person-add = Person hinzufügen
admin-person-login = Anmeldung auf diesen Seiten
admin-person-cannot-log-in = Die Person kann sich nicht anmelden.
admin-person-has-password = Die Person hat ein Passwort festgelegt.
admin-person-has-phone-password = Die Person hat nur das Telefonpasswort.
admin-person-no-login = Die Person hat noch keine Anmeldung eingerichtet.
admin-person-invite = Einladungslink erstellen
admin-person-confirm-reset = Anmeldung zurücksetzen? Die Person wird abgemeldet und braucht eine neue Einladung.
admin-person-reset = Anmeldung zurücksetzen
admin-person-reset-hint = Das Zurücksetzen meldet die Person ab und entfernt ihr Passwort für diese Seiten und ihre Firmen-Anmeldung. Telefone funktionieren weiter.
admin-person-sessions = Angemeldet
admin-person-no-sessions = Die Person ist nirgends angemeldet.
admin-person-end-sessions = Alle Sitzungen beenden
admin-person-phones = Durchwahl und Telefone
admin-person-no-phones = Es ist kein Telefon verbunden.
admin-person-renumber = Durchwahl ändern
admin-person-new-extension = Neue Durchwahl
admin-person-swap = Falls vergeben: Durchwahlen tauschen
admin-person-renumber-hint = Rolle, Anmeldung, Weiterleitungen und Plätze in Listen bleiben erhalten. Der Verlauf beider Durchwahlen wird gelöscht, die Person wird abgemeldet, und das Telefon braucht ein neues Passwort.
admin-person-move = Auf diese Durchwahl umstellen
admin-person-twice = Doppelt eingetragen?
admin-person-other-entry = Der andere Eintrag dieser Person
admin-person-other-entry-hint = Nummer, Name oder E-Mail-Adresse
admin-person-preview-merge = Vorschau des Zusammenführens
admin-person-data = Daten
admin-person-data-hint = Der Export enthält alles, was über die Person gespeichert ist. Das Löschen entfernt diese Daten und gibt die Durchwahl frei.
admin-person-export = Daten exportieren
admin-person-erase = Person löschen …
admin-person-invited = Senden Sie der Person diesen Link. Er gilt 7 Tage, lässt sich einmal verwenden und wird nicht noch einmal angezeigt.
admin-person-other-holder = { $address } gehört einer anderen Person als beim Öffnen der Seite
admin-person-changed = { $address } wurde seit dem Öffnen der Seite geändert
admin-person-open-again = öffnen Sie die Person erneut; es wurde nichts geändert

## Administration: merging and erasing

admin-merge-this = Dieser Eintrag
admin-merge-other = Der andere Eintrag
admin-merge-after = Nach dem Zusammenführen
admin-merge-other-holder = { $address } gehört einer anderen Person als in der Vorschau
admin-merge-read-again = lesen Sie die Vorschau erneut; es wurde nichts geändert
admin-merge-title = { $address } zusammenführen
admin-merge-heading = Sind diese beiden Einträge eine Person?
admin-merge-entry = Eintrag
admin-merge-address = Adresse
admin-merge-stays = { $kept } bleibt mit den Telefonen und dem Verlauf erhalten. Die Rolle ist { $role }.
admin-merge-moves = Regeln, Weiterleitungen, Kontakte und der Kalender von { $former } werden dorthin übernommen. Was davon beide Einträge haben, bleibt in der Fassung von { $former } erhalten.
admin-merge-colleagues = Regeln und Listen von Kollegen, die { $former } nennen, nennen danach { $kept }. Wer einen Eintrag zulässt und den anderen blockiert, lässt danach die Person zu. Der Eintrag behält eine Kennung je Quelle.
admin-merge-frees = { $former } wird frei; Status, Notiz und Verlauf dieser Adresse werden gelöscht. Eine importierte Zeile, die nur diese Adresse enthält, würde sie wieder anlegen. Die Sitzungen beider Einträge enden.
admin-merge-two-logins = Beide Einträge haben eine Anmeldung; die von { $former } bleibt erhalten.
admin-merge-phone = Das Telefon von { $former } verliert sein Konto.
admin-merge-closed = Das Telefonpasswort von { $kept } gilt für diese Seiten erst wieder, wenn es geändert oder zugelassen wird.
admin-merge-blocked = Ein Eintrag ist gesperrt, daher ist die Person gesperrt.
admin-merge-final = Das Zusammenführen lässt sich nicht rückgängig machen.
admin-merge-button = Einträge zusammenführen
admin-erase-title = { $address } löschen
admin-erase-heading = { $name } löschen?
admin-erase-returns = Der Anbieter hat noch ein Konto für diese Person. Sie wird daher wieder erscheinen, ohne die gelöschten Daten. Wenn die Person ausscheidet, lassen Sie zuerst dieses Konto entfernen.
admin-erase-effect = Damit wird alles von { $address } entfernt: Status, Regeln, Weiterleitungen, Nachrichten, Kalender, Verlauf, Sitzungen und Plätze in Listen. Das lässt sich nicht rückgängig machen.
admin-erase-button = Person löschen
admin-erase-export = Zuerst die Daten exportieren

## Administration: people who are listed twice

admin-pairs-nothing = Es gibt nichts zuzuordnen. Personen ohne Durchwahl: { $count }.
admin-pairs-people = Personen ohne Durchwahl: { $count }
admin-pairs-hint = Noch nicht zugeordnete Durchwahlen: { $count }. Die Telefonanlage schreibt einen Namen vielleicht anders als Ihre Personalliste. Prüfen Sie jeden Vorschlag, oder geben Sie die Durchwahl der Person ein. Für eine Person mit einer Rolle gibt es keinen Vorschlag. Lassen Sie Personen ohne Telefon aus.
admin-pairs-wrong-number = { $number } gehört nicht zu den Durchwahlen, die noch zuzuordnen sind.
admin-pairs-number-of = Durchwahl von { $name }
admin-pairs-first = Die ersten { $count } werden angezeigt. Weitere folgen, sobald diese zusammengeführt sind. Sie können Einträge auch auf der Seite einer Person zusammenführen.
admin-pairs-entry = Name in der Telefonanlage
admin-pairs-same = Dieselbe Person
admin-pairs-no-suggestion = kein Vorschlag; geben Sie die Durchwahl ein
admin-pairs-merge = Zusammenführen
admin-pairs-entries = Noch nicht zugeordnete Durchwahlen
admin-pairs-effect = Die Durchwahl bleibt mit ihren Telefonen und ihrem Verlauf erhalten und bekommt die Anmeldungen beider Einträge und die höhere Rolle. Das Zusammenführen lässt sich nicht rückgängig machen.
admin-pairs-merge-ticked = Markierte Personen zusammenführen
admin-pairs-merge-all = Alle zusammenführen, die hier eine Durchwahl haben
admin-pairs-shared = Gemeinsam genutzte E-Mail-Adressen
admin-pairs-shared-hint = Für die Anmeldung und für Teams gilt eine E-Mail-Adresse nur für die eine Person, die sich damit anmeldet. Geben Sie den anderen eigene Adressen, oder führen Sie die Einträge derselben Person zusammen.
admin-pairs-unchecked = es ist noch nichts zusammengeführt
admin-pairs-check = prüfen Sie jeweils „Name in der Telefonanlage“ und führen Sie dann erneut zusammen
admin-pairs-merged = Zusammengeführte Paare: { $count }.

## Administration: invitations

admin-invitations-undecided = Ausgelassen, weil die Durchwahl inzwischen einer anderen Person gehören kann: { $count }.
admin-invitations-without-mail = Personen ohne E-Mail-Adresse: { $count }. Auch sie stehen in der Datei, für einen gedruckten Brief.
admin-invitations-limit = Eine Datei enthält höchstens { $count } Personen. Laden Sie für die nächsten eine weitere Datei herunter.
admin-invitations-lead = Jede Person der Firma erhält einen Link, mit dem sie ein Passwort festlegt oder ihr Firmenkonto verbindet.
admin-invitations-uninvited = Nicht eingeladen
admin-invitations-with-login = Anmeldung eingerichtet
admin-invitations-decide = Entscheiden, wem sie gehört
admin-invitations-none = Niemand braucht eine Einladung. Hat jemand das Passwort vergessen, laden Sie die Person über die Liste der Personen ein.
admin-invitations-many = Viele Personen auf einmal einladen
admin-invitations-file = Sie erhalten eine Datei mit Namen, E-Mail-Adressen und Links für einen Serienbrief in Word, Outlook oder Thunderbird. Von hier wird keine E-Mail gesendet.
admin-invitations-whom = Wen
admin-invitations-again = Bereits Eingeladene einschließen. Ihre bisherigen Links werden ungültig.
admin-invitations-hint = Ein Link gilt 7 Tage, lässt sich einmal verwenden und öffnet die Seiten dieser Person. Löschen Sie die Datei nach dem Versand.
admin-invitations-button = Einladen und Datei herunterladen
admin-invitations-all-invited = alle diese Personen haben eine Anmeldung oder eine offene Einladung
admin-invitations-include = um verlorene Links zu ersetzen, schließen Sie die bereits Eingeladenen ein

## Administration: the import

admin-import-questions = Offene Fragen
admin-import-preview = Vorschau des Imports
admin-import-waiting = Offene Fragen
admin-import-source = Wo sind Ihre Personen erfasst?
admin-import-from-file = In einer Datei
admin-import-from-file-hint = Excel, CSV oder ein Export
admin-import-from-accounts = In den Konten
admin-import-from-accounts-hint = von Ihrem Anbieter eingerichtet
admin-import-from-pbx = In der Telefonanlage
admin-import-from-pbx-hint = ihre Durchwahlen und Namen
admin-import-file = Datei
admin-import-domain-hint = der Durchwahlen
admin-import-complete = Die Liste ist vollständig: anzeigen, wer fehlt
admin-import-show-preview = Vorschau anzeigen
admin-import-hint = Exporte aus Microsoft 365, Entra, Google, Outlook und gängigen Telefonanlagen können Sie unverändert verwenden. In einer eigenen Liste nennt die erste Zeile die Spalten, etwa Durchwahl, Name, Abteilung und E-Mail. Es ändert sich nichts, bevor Sie die Vorschau gesehen haben.
admin-import-not-yet = Es ist noch nichts importiert, weil sich die Vorschau geändert hat oder Ihre Antwort braucht. Prüfen Sie sie und importieren Sie dann.
admin-import-done = Der Import ist abgeschlossen: { $summary }.
admin-import-slow = die Datei ist nicht innerhalb von { $count } Sek. angekommen
admin-import-large = die Datei ist größer als { $count } MiB, oder ihre Übertragung wurde abgebrochen
admin-import-slow-remedy = teilen Sie sie auf, oder verwenden Sie eine schnellere Verbindung
admin-import-large-remedy = teilen Sie sie auf, oder senden Sie sie erneut
admin-import-busy = es laufen gerade andere Importe; versuchen Sie es in einer Minute erneut
admin-import-send-later = senden Sie die Datei später erneut
admin-import-logged-out = die Anmeldung oder ihre Rechte sind während des Hochladens erloschen
admin-import-log-in-again = melden Sie sich erneut an
admin-import-other-file = dies ist nicht die Datei der Vorschau
admin-import-other-file-remedy = lassen Sie sich zuerst die Vorschau dieser Datei anzeigen; es wurde nichts geändert
admin-import-no-file = es ist keine Datei ausgewählt, oder die Datei ist leer
admin-import-no-file-remedy = wählen Sie eine Datei mit Personen
admin-import-stopping = der Server wird gerade beendet
admin-upload-incomplete = das Formular ist unvollständig
admin-upload-again = senden Sie es von der Seite aus erneut

## Administration: the preview of an import

admin-preview-refused = { $count ->
    [one] 1 Eintrag ist abgelehnt, daher kann nichts importiert werden. Überspringen Sie ihn unten, oder korrigieren Sie die Liste.
   *[other] { $count } Einträge sind abgelehnt, daher kann nichts importiert werden. Überspringen Sie sie unten, oder korrigieren Sie die Liste.
    }
admin-preview-example = z. B. { $value }
admin-preview-disabled = Deaktivierte Konten und Gäste: { $count }
admin-preview-missing = Nicht in der Liste: { $count }
admin-preview-first = Die ersten { $count } werden angezeigt. Ihre Auswahl gilt für alle.
admin-preview-left-out = { $count ->
    [one] Abgelehnte Einträge und Änderungen stehen oben. 1 weiterer Eintrag wird nicht angezeigt.
   *[other] Abgelehnte Einträge und Änderungen stehen oben. { $count } weitere Einträge werden nicht angezeigt.
    }
admin-preview-in-line = in Zeile { $line }
admin-preview-of-line = Zeile { $line }
admin-preview-erases = Der Import löscht { $people }. Das lässt sich nicht rückgängig machen.
admin-preview-none-waits = Keine Änderung wartet auf eine Entscheidung.
admin-preview-not-yet = Es ist noch nichts geändert.
admin-preview-check = Bitte prüfen
admin-preview-reading = Wie die Datei gelesen wird: Spalten und Zeichensatz
admin-preview-reading-hint = Korrigieren Sie falsch erkannte Spalten. Ihre Auswahl gilt auch für die nächste Datei.
admin-preview-encoding = Zeichensatz
admin-preview-encoding-hint = ändern Sie ihn, wenn Buchstaben in Namen falsch aussehen
admin-preview-disabled-hint = Diese Personen sind vielleicht ausgeschieden. Auch Besprechungsräume haben oft deaktivierte Konten: Behalten Sie diese.
admin-preview-block = Diese Personen sperren
admin-preview-missing-hint = Ausgeblendete Personen erscheinen nicht mehr im Verzeichnis und in Listen. Ihre Daten bleiben erhalten, und ein Import, der sie enthält, holt sie zurück.
admin-preview-hide = Diese Personen ausblenden
admin-preview-exception = Ausnahme
admin-preview-keep = Behalten
admin-preview-people = Personen in der Liste
admin-preview-continue = Weiter unterhalb der Liste
admin-preview-line = Zeile
admin-preview-result = Ergebnis
admin-preview-detail = Änderungen oder Grund
admin-preview-skip = Überspringen
admin-preview-another = Andere Person
admin-preview-log-out = Mit dieser Auswahl meldet mich der Import ab, und mein Telefonpasswort gilt für diese Seiten möglicherweise nicht mehr. Trotzdem importieren.
admin-preview-new-ids = Die Quelle hat neue Kennungen vergeben: Wer nur eine neue Kennung hat, ist dieselbe Person
admin-preview-confirm = Mehr als ein Fünftel der Firma fehlt oder bekommt eine andere Durchwahl. Ich bestätige, dass die Liste stimmt.
admin-preview-file-again = Wählen Sie dieselbe Datei erneut
admin-preview-file-again-hint = sie ist zu groß, um in dieser Seite zu bleiben; der Import kann eine Minute dauern
admin-preview-update = Vorschau aktualisieren
admin-preview-save = Antworten speichern
admin-preview-apply = Importieren
admin-preview-restart = Neu beginnen
admin-preview-result-add = Neu
admin-preview-result-change = Ändert sich
admin-preview-result-refused = Abgelehnt
admin-preview-result-same = Unverändert
admin-preview-result-skipped = Übersprungen
admin-summary-to-add = { $count } hinzuzufügen
admin-summary-to-change = { $count } zu ändern
admin-summary-to-hide = { $count } auszublenden
admin-summary-to-block = { $count } zu sperren
admin-summary-added = { $count } hinzugefügt
admin-summary-changed = { $count } geändert
admin-summary-hidden = { $count } ausgeblendet
admin-summary-blocked = { $count } gesperrt
admin-summary-unchanged = { $count } unverändert
admin-summary-skipped = { $count } übersprungen
admin-summary-undecided = { $count } offen
admin-summary-refused = { $count } abgelehnt

## Administration: the questions of an import

admin-question-heading = Ist das dieselbe Person?
admin-question-hint = Dieselbe Person behält Rolle, Anmeldung, Weiterleitungen und Verlauf. Eine andere Person beginnt ohne sie. Bis Sie antworten, wird der neue Eintrag nicht gespeichert, und das Telefonpasswort seiner Durchwahl gilt für diese Seiten nicht.
admin-question-differs = (weicht ab)
admin-question-keep = Diesen Eintrag behalten
admin-question-later = Später entscheiden
admin-question-undo = Diese Entscheidung zurücknehmen
admin-question-skip = Diesen Eintrag überspringen
admin-question-stored = Gespeichert
admin-question-new = Neu
admin-question-state = Stand
admin-question-listed-again = wieder in der Liste
admin-question-waits = { $name } ({ $address }): { $reason }
admin-question-uncertain = Diese beiden Einträge ähneln sich. Ist das dieselbe Person?
admin-question-holder = Bei jeder Antwort kann { $name } die Durchwahl verlieren.
admin-question-returns = { $stored } ist ausgeschieden und scheint als { $listed } zurückzukehren. Ist das dieselbe Person?
admin-question-renamed = { $stored } war ausgeschieden, ist in den letzten sieben Tagen zurückgekehrt und heißt jetzt { $listed }. Ist das dieselbe Person?
admin-question-new-id = { $stored } wird unter einer neuen Kennung geführt, als { $listed }. Ist das dieselbe Person?
admin-question-new-name = Die Durchwahl gehört bisher { $stored }; gemeldet wird jetzt { $listed }. Ist das dieselbe Person? Ist es die Nummer der Zentrale, überspringen Sie diesen Eintrag.
admin-question-in-use = { $listed } hat eine Durchwahl, die { $stored } noch nicht abgegeben hat. Es sind zwei Personen. Soll die Durchwahl übergeben werden?
admin-question-same = Ja, dieselbe Person
admin-question-two-keep = Nein, zwei Personen: auch { $name } behalten. Wer eine Durchwahl abgibt, bleibt ohne sie, und ihr Verlauf wird gelöscht
admin-question-two-erase = Nein, zwei Personen: { $name } löschen
admin-question-hand-over-keep = Ja, Durchwahl übergeben: auch { $name } behalten, ohne diese Durchwahl. Ihr Verlauf wird gelöscht
admin-question-hand-over-erase = Ja, Durchwahl übergeben: { $name } löschen

## Administration: the columns and encodings of a file

admin-column-detect = Automatisch erkennen
admin-column-guessed = { $meaning } (automatisch)
admin-column-ignore = Nicht importieren
admin-column-extension = Durchwahl oder SIP-Adresse
admin-column-phone = Telefon geschäftlich
admin-column-aliases = Weitere Nummern
admin-column-first-name = Vorname
admin-column-last-name = Nachname
admin-column-caller-id = Name, falls es keinen anderen gibt
admin-column-voicemail-email = E-Mail-Adresse der Mailbox
admin-column-person-id = Personalnummer oder Kennung
admin-column-role = Rolle, auch Administrator
admin-column-limited-role = Rolle, nur Benutzer oder Empfang
admin-column-account-enabled = Konto ist aktiv
admin-column-account-disabled = Konto ist deaktiviert
admin-column-user-type = Mitglied oder Gast
admin-column-context = Domain, falls keine gewählt ist
admin-column-sip-password = Passwort des Telefons
admin-column-ha1 = Passwort des Telefons als Hash (HA1)
admin-column-login = Benutzername des Telefons
admin-column-blocked = Telefon ist gesperrt
admin-column-enabled = Telefon ist aktiviert
admin-column-publishes-for-domain = Meldet die Anrufe aller Durchwahlen
admin-encoding-utf-8 = Unicode (UTF-8)
admin-encoding-windows-1252 = Westeuropäisch (Windows)
admin-encoding-macintosh = Westeuropäisch (Mac)
admin-encoding-windows-1250 = Mitteleuropäisch (Windows)
admin-encoding-windows-1257 = Baltisch (Windows)
admin-encoding-windows-1251 = Kyrillisch (Windows)
admin-encoding-windows-1253 = Griechisch (Windows)
admin-encoding-windows-1254 = Türkisch (Windows)
admin-encoding-windows-1255 = Hebräisch (Windows)
admin-encoding-windows-1256 = Arabisch (Windows)
admin-encoding-shift-jis = Japanisch (Shift JIS)
admin-encoding-gbk = Chinesisch, vereinfacht (GBK)
admin-encoding-big5 = Chinesisch, traditionell (Big5)
admin-encoding-euc-kr = Koreanisch (EUC-KR)


## Administration: the forms for settings

admin-settings-keep-secret = leer lassen, um es zu behalten

## Administration: the phone system

admin-pbx-lead = Die Anrufe und Mailboxen der Telefonanlage von { $domain } steuern die Besetztlampen der Telefone und Seiten.
admin-pbx-unused = Die Telefonanlage wird nicht verwendet: { $problem }
admin-pbx-found-kind = Art: { $kind }
admin-pbx-subscriptions = SIP: { $active } von { $count } { $count ->
        [one] Abonnement
       *[other] Abonnements
    } aktiv
admin-pbx-extensions = { $system } meldet { $count } { $count ->
        [one] Durchwahl
       *[other] Durchwahlen
    }
admin-pbx-title = Telefonanlage
admin-pbx-check = Prüfung
admin-pbx-lines = Zeilen für die Konfigurationsdateien der Telefonanlage
admin-pbx-connection = Verbindung
admin-pbx-in-file = Diese Telefonanlage steht in der Konfigurationsdatei der Manager und wird dort geändert. Stammt sie aus `--pbx`, speichert `vedette ctl pbx add` sie; danach lässt sie sich auf dieser Seite ändern.
admin-pbx-of-provider = Von Ihrem Anbieter festgelegt.
admin-pbx-run-check = Telefonanlage prüfen
admin-pbx-import = Durchwahlen importieren
admin-pbx-refresh = Aktualisieren
admin-pbx-none = Hier ist keine Telefonanlage eingetragen.
admin-pbx-none-of-office = Hier ist keine Telefonanlage eingetragen; vielleicht hat Ihr Anbieter eine für Sie angebunden.
admin-pbx-enter = Tragen Sie unten den Server der Anlage ein. Beim Speichern wird er geprüft, und Sie erhalten die Zeilen, die dort einzufügen sind.
admin-pbx-entered-by-provider = Ihr Anbieter hat diese Telefonanlage eingetragen. Für eine Änderung müssen Sie die Passwörter der Anlage erneut eingeben; entfernen kann sie nur der Anbieter.
admin-pbx-features = Was die Seiten dürfen
admin-pbx-rights = Dieser Dienst meldet sich an der Manager-Schnittstelle von Asterisk (AMI) an. Manche Funktionen brauchen dort weitere Rechte: Ergänzen Sie diese in den Zeilen `read` und `write` seines Benutzers in manager.conf (FreePBX: manager_custom.conf), und führen Sie `manager reload` aus. Beim Speichern wird jede eingeschaltete Funktion getestet.
admin-pbx-imports-people = Personen aus der Telefonanlage übernehmen
admin-pbx-imports-people-hint = neue Durchwahlen erscheinen innerhalb von fünf Minuten, ein anderer Name als Frage; keine Person wird entfernt
admin-pbx-calls = Von den Seiten aus anrufen
admin-pbx-calls-hint-asterisk = zuerst klingelt das eigene Telefon; braucht `originate` in `write`
admin-pbx-calls-hint = zuerst klingelt das eigene Telefon
admin-pbx-allowed = Nummern, die angerufen werden dürfen
admin-pbx-allowed-hint = _1XX steht für 100 bis 199; nennen Sie auch die Parkplätze
admin-pbx-context = Kontext des Wählplans
admin-pbx-context-hint-asterisk = bei FreePBX from-internal
admin-pbx-context-hint-freeswitch = bei FusionPBX leer, sonst meist default
admin-pbx-channel = Kanal des eigenen Telefons
admin-pbx-channel-hint = leer für PJSIP/{ "{user}" }
admin-pbx-picks-up = Anrufe von Kollegen heranholen
admin-pbx-picks-up-hint = braucht Anrufe von den Seiten aus, aber kein weiteres Recht
admin-pbx-pickup = Präfix zum Heranholen
admin-pbx-pickup-hint = was ein Telefon vor der Durchwahl wählt
admin-pbx-shares-dnd = „Nicht stören“ mit FreePBX abgleichen
admin-pbx-shares-dnd-hint = Ein- und Ausschalten gilt auf beiden Seiten; braucht `call` und `system` in `write`
admin-pbx-queues = Anzeigen, wer in einer Warteschlange ist
admin-pbx-queues-hint = braucht `agent` in `read`
admin-pbx-dnd-pauses = „Nicht stören“ pausiert eine Person in den Warteschlangen
admin-pbx-dnd-pauses-hint = zeigt auch die Warteschlangen; braucht `agent` in `write`
admin-pbx-settings = Einstellungen
admin-pbx-ends-demo = Sobald eine Telefonanlage gespeichert ist, enden die Demo-Konten, weil ihre Passwörter öffentlich sind. Wenn Sie mit einem solchen Konto angemeldet sind, geben Sie ihm zuerst auf der Seite „Personen“ ein eigenes SIP-Passwort.
admin-pbx-saved-but-fails = Gespeichert, aber nicht alles hat den Test bestanden.
admin-pbx-save = Speichern und testen
admin-pbx-remove-confirm = Diese Telefonanlage löschen? Das lässt sich nicht rückgängig machen.
admin-pbx-remove = Telefonanlage entfernen
admin-pbx-parked = Geparkte Anrufe
admin-pbx-parked-hint = Die Seite „Kollegen“ zeigt die Anrufe, die auf den von Ihnen genannten Parkplätzen warten.
admin-pbx-name-slots = Parkplätze festlegen
admin-pbx-part-ami = Verbindung zu Asterisk
admin-pbx-in-front = Vor der Telefonanlage
admin-pbx-event-socket = Verbindung zu FreeSWITCH (Event Socket)
admin-pbx-event-socket-lamps = Besetztlampen von FreeSWITCH
admin-pbx-kind-unknown = Noch nicht bekannt
admin-pbx-kind-asterisk = Asterisk oder FreePBX
admin-pbx-kind-freeswitch = FreeSWITCH oder FusionPBX
admin-pbx-kind-kamailio = Kamailio
admin-pbx-kind-opensips = OpenSIPS
admin-pbx-kind-other = Ein anderes System
admin-pbx-basics = Die Telefonanlage
admin-pbx-server = Server
admin-pbx-server-hint = pbx.example.com oder eine SIP-URI
admin-pbx-kind = Art
admin-pbx-kind-hint = die Prüfung schlägt sie vor
admin-pbx-upstream = Telefone registrieren sich und telefonieren über diesen Dienst
admin-pbx-upstream-hint = er ist ihr Outbound-Proxy
admin-pbx-vouches = Die Telefonanlage prüft die Passwörter der Telefone
admin-pbx-vouches-hint = sie brauchen hier kein Passwort
admin-pbx-domains = Weitere Domains dieser Anlage
admin-pbx-domains-hint = { "*" } für alle ohne andere Telefonanlage
admin-pbx-proxies = Netze vorgelagerter Proxys
admin-pbx-proxies-hint = Telefone dahinter brauchen hier ein Passwort
admin-pbx-sip = Anrufe per SIP abfragen
admin-pbx-host = Host in den Adressen der Anlage
admin-pbx-host-hint = selten nötig; die Prüfung zeigt den Standardwert
admin-pbx-user = Konto an der Telefonanlage
admin-pbx-password = Passwort
admin-pbx-auth-user = Authentifizierungsname
admin-pbx-auth-user-hint = standardmäßig das Konto
admin-pbx-always = Nummern, die ständig abgefragt werden
admin-pbx-always-hint = etwa der Parkplatz 701
admin-pbx-ami = Verbindung zu Asterisk (Manager-Schnittstelle, AMI)
admin-pbx-ami-server = Adresse
admin-pbx-ami-server-hint = pbx.example.com:5038
admin-pbx-ami-contexts = Kontexte mit Hints
admin-pbx-ami-contexts-hint = standardmäßig alle
admin-pbx-ami-user = Benutzer
admin-pbx-ami-user-hint = wie in manager.conf
admin-pbx-ami-password = Passwort dieses Benutzers
admin-pbx-ami-lamps = Besetztlampen von Asterisk
admin-pbx-ami-device = Custom-Gerät
admin-pbx-ami-device-hint = es muss im Hint stehen
admin-pbx-ami-statuses = Status, bei denen die Lampe leuchtet
admin-pbx-ami-statuses-hint = ohne Auswahl die üblichen
admin-pbx-ami-presence = Status und Notiz an die Telefonanlage übertragen
admin-pbx-ami-presence-hint = dort sind sie für alle sichtbar
admin-pbx-event-socket-server = Event Socket
admin-pbx-event-socket-server-hint = 192.0.2.20:8021; ohne TLS
admin-pbx-event-socket-password = Passwort des Event Sockets
admin-pbx-event-socket-statuses = Status, bei denen die Lampen leuchten
admin-pbx-part-server = Adresse der Telefonanlage
admin-pbx-part-kind = Art der Telefonanlage
admin-pbx-part-domain = Domain
admin-pbx-part-domains = Weitere Domains
admin-pbx-part-upstream = Telefone, die sich über diesen Dienst verbinden
admin-pbx-part-vouches = Passwörter der Telefone
admin-pbx-part-user = Konto an der Telefonanlage
admin-pbx-part-event-socket = Verbindung zu FreeSWITCH
admin-pbx-part-calls = Anrufe von den Seiten aus
admin-pbx-part-pickup = Heranholen von Anrufen
admin-pbx-part-shares-dnd = Abgleich von „Nicht stören“
admin-pbx-part-queues = Warteschlangen
admin-pbx-part-dnd-pauses = Pausen in Warteschlangen
admin-pbx-part-other = Weitere Einstellungen
admin-pbx-works = funktioniert
admin-pbx-fails = funktioniert nicht
admin-pbx-missing = nicht eingerichtet
admin-pbx-warning = bitte prüfen
admin-pbx-link-up = verbunden
admin-pbx-link-down = getrennt
admin-pbx-link-unknown = unbekannt

## Administration: the company

admin-company-people-of = { $people } von { $max }
admin-company-locked = Ihr Anbieter verbietet Weiterleitungen an `{ $targets }`.
admin-company-locked-except = Ihr Anbieter verbietet Weiterleitungen an `{ $targets }`, außer an `{ $allowed }`.
admin-company-title = Firma
admin-company-domains = Domains
admin-company-people = Personen
admin-company-watched-by = Auch sichtbar für
admin-company-of-provider = Ihr Anbieter legt die Domains und die Höchstzahl der Personen fest.
admin-company-login = Die Firmen-Anmeldung finden Sie unter „Anmeldung“.
admin-company-limits = Grenzen für Weiterleitungen
admin-company-further = Weitere verbotene Ziele
admin-company-further-hint = etwa 0900*, mit Kommas
admin-company-save-limits = Grenzen speichern
admin-company-targets-hint = An ein verbotenes Ziel werden keine Anrufe weitergeleitet. Um von Deutschland aus keine Auslandsnummern zu erlauben, verbieten Sie `00*, +*` außer `0049*, +49*`.
admin-company-forbidden = Verbotene Ziele
admin-company-forbidden-hint = Nummern, Muster und Domains
admin-company-except = Außer
admin-company-callers = Anrufer
admin-company-callers-hint = Die Seite „Kollegen“, Wandanzeigen und der Verlauf zeigen nie, mit wem eine Person spricht.
admin-company-other-party = Mit wem eine Person spricht
admin-company-other-party-hidden = bleibt verborgen
admin-company-other-party-shown = sehen diese Person und der Empfang
admin-company-save-choice = Auswahl speichern
admin-company-pbx-failing = Die Verbindung zur Telefonanlage ist gestört. Prüfen Sie, ob die Anlage läuft und ihre Firewall den Dienst zulässt. Technische Meldung: „{ $text }“
admin-company-delivery-failing = Der Dienst ist gestört; Besetztlampen können veraltet sein. Ihr Anbieter sieht die Ursache. Technische Meldung: „{ $text }“
admin-company-unvouched = Die Telefonanlage hat die Anmeldung eines Telefons nicht bestätigt; seine Besetztlampen bleiben möglicherweise dunkel. Technische Meldung: „{ $text } { $cause }“
admin-company-connector-failing = Ein Konnektor ist gestört. Seinen letzten Fehler finden Sie unter „Konnektoren“. Technische Meldung: „{ $text }“
admin-company-removing = { $name } wird entfernt; die Besetztlampen der Telefone bleiben daher dunkel.
admin-company-suspended = Der Dienst für { $name } ist ausgesetzt; die Besetztlampen der Telefone bleiben daher dunkel. Ihr Anbieter kann den Dienst fortsetzen.
admin-company-at-limit = { $name } hat die Höchstzahl an Personen ({ $max }) erreicht; die Besetztlampen an Telefonen weiterer Durchwahlen bleiben daher dunkel. Entfernen Sie Personen, oder bitten Sie Ihren Anbieter, die Höchstzahl anzuheben.
admin-company-questions = { $count ->
        [one] 1 Frage zu einer Person ist offen; ein Name oder eine Nummer kann daher veraltet sein.
       *[other] { $count } Fragen zu Personen sind offen; Namen oder Nummern können daher veraltet sein.
    } Antworten Sie auf der Seite „Personen“.
admin-company-unpaired = Manche Personen sind vielleicht doppelt eingetragen. Personen ohne Durchwahl: { $people }. Noch nicht zugeordnete Durchwahlen: { $numbers }. Ordnen Sie sie auf der Seite „Personen“ einander zu.

## Administration: lists

admin-lists-statuses-of = Status von { $name }
admin-lists-wallboard-of = Wandanzeige von { $name }
admin-lists-change = { $list } ändern
admin-lists-title = Listen
admin-lists-lead = Eine Liste belegt die Tasten eines Telefons. Tragen Sie ihre Adresse am Telefon als BLF-Listen-URI ein.
admin-lists-own = Eigene Listen
admin-lists-unread = Die Listen lassen sich im Moment nicht lesen.
admin-lists-none = Es gibt noch keine Liste.
admin-lists-statuses = Status
admin-lists-wallboard = Wandanzeige
admin-lists-parking = Parkplätze
admin-lists-slots = Plätze
admin-lists-slots-hint = wie auf den Tasten der Telefone, etwa 701..708 oder park+*5901
admin-lists-parking-hint = Die Seite „Kollegen“ zeigt die Anrufe, die auf diesen Plätzen warten.
admin-lists-add = Liste hinzufügen
admin-lists-name-hint = wird zur Adresse der Liste; keine Durchwahl
admin-lists-name-example = vertrieb
admin-lists-people = Personen
admin-lists-people-hint = eine pro Zeile, in der Reihenfolge der Telefontasten
admin-lists-name-slots = Legen Sie die Parkplätze fest, damit die Seite „Kollegen“ die geparkten Anrufe zeigt.
admin-lists-save = Liste speichern
admin-lists-remove-confirm = Diese Liste löschen? Das lässt sich nicht rückgängig machen.
admin-lists-remove = Liste entfernen
admin-lists-departments = Listen der Abteilungen
admin-lists-departments-hint = Diese Listen folgen dem Verzeichnis automatisch.
admin-lists-directory-unread = Das Verzeichnis lässt sich im Moment nicht lesen.
admin-lists-directory-empty = Im Verzeichnis stehen noch keine Personen.
admin-lists-too-long = zu lang für Telefone
admin-lists-damaged = Die gespeicherte Liste lässt sich nicht lesen ({ $error }). Beim Speichern wird sie ersetzt.
admin-lists-first-only = Von jeder Art werden nur die ersten { $max } Listen angezeigt.
admin-lists-everybody = Alle

## Administration: who sees the status

admin-rules-lead = Wer den Status der Personen von { $domain } sieht. Was eine Person unter „Mein Status“ gewählt hat, hat Vorrang.
admin-rules-with-exceptions = außer { $people }
admin-rules-called = heißt in der Meldung oben { $id }
admin-rules-while = solange die Person an diesem Ort ist: { $places }
admin-rules-title = Sichtbarkeit
admin-rules-none = Es gibt keine Regel; Kollegen sehen daher gegenseitig Status und Notiz.
admin-rules-who = Wer
admin-rules-effect = Was sie sehen
admin-rules-when = Wann
admin-rules-always = immer
admin-rules-starts = ab
admin-rules-ends = bis
admin-rules-order = Eine Regel für bestimmte Personen hat Vorrang vor einer Regel für alle. Unter mehreren gilt die großzügigste.
admin-rules-add = Regel hinzufügen
admin-rules-change = Regel ändern
admin-rules-has-more = Ein Programm hat dieser Regel Angaben hinzugefügt, die dieses Formular nicht kennt. Beim Speichern werden sie entfernt.
admin-rules-watchers = Diese Personen
admin-rules-watchers-hint = vollständige Namen, Durchwahlen oder Adressen, mit Kommas
admin-rules-details = Ausnahmen und Zeiten
admin-rules-except = Außer
admin-rules-except-hint = Durchwahlen oder Adressen
admin-rules-from = Ab
admin-rules-from-hint = etwa 2027-03-01 08:00, in UTC
admin-rules-until = Bis
admin-rules-places = Nur solange die Person an diesem Ort ist
admin-rules-places-hint = work (Arbeit) oder home (zu Hause), wie es das Telefon meldet
admin-rules-save = Regel speichern
admin-rules-remove-confirm = Diese Regel löschen? Andere sehen danach möglicherweise mehr oder weniger.
admin-rules-remove = Regel entfernen
admin-rules-colleagues = Alle Kollegen
admin-rules-everybody = Alle
admin-rules-named = Bestimmte Personen
admin-rules-sees-note = Status und Notiz
admin-rules-sees-location = Status, Notiz und Standort
admin-rules-sees-status = Den Status, ohne die Notiz
admin-rules-sees-reachable = Nur, ob die Person erreichbar ist
admin-rules-sees-after-consent = Nichts, bis die Person zustimmt
admin-rules-sees-unavailable = Immer „nicht erreichbar“
admin-rules-refused = Nichts: Der Zugriff wird verweigert
admin-rules-sees-own-calls = Die eigenen Anrufe, damit eine App einen Anruf übernehmen kann
admin-rules-sees-nothing = Nichts

## Administration: tokens and the directory sync

admin-tokens-new = Neues Token: { $purpose }
admin-tokens-maker = von { $maker }
admin-tokens-revoke-confirm = { $name } widerrufen? Anzeigen und Programme mit diesem Token verlieren sofort den Zugang.
admin-tokens-revoke-named = { $name } widerrufen
admin-tokens-left-out = { $count ->
        [one] 1 älteres Token finden
       *[other] { $count } ältere Tokens finden
    } Sie nur über die Suche.
admin-tokens-sees-colleagues = sieht Kollegen
admin-tokens-shows-notes = zeigt Notizen
admin-tokens-scim-extensions = Wenn es die Durchwahlen kennt, ordnen Sie diese `{ $attribute }` zu. Bereits vorhandene Personen werden an ihrer E-Mail-Adresse oder Durchwahl erkannt.
admin-tokens-scim-lead = Das Benutzerverzeichnis Ihrer Firma, etwa Entra oder Okta, legt Ihre Personen an, hält ihre Namen aktuell und sperrt, wer ausscheidet.
admin-tokens-scim-connect = Benutzerverzeichnis verbinden
admin-tokens-scim-url = Legen Sie dort eine Anwendung mit Bereitstellung per SCIM 2.0 an, nur für Benutzer, und tragen Sie diese URL ein:
admin-tokens-scim-token = Erstellen Sie unten ein Token, und tragen Sie es dort als geheimes Token ein.
admin-tokens-lead = Ein Token ist das Passwort einer Anzeige oder eines Programms.
admin-tokens-name-hint = für diese Liste und das Protokoll
admin-tokens-person-hint = Name oder Durchwahl
admin-tokens-scope = Für die Personen von
admin-tokens-scope-hint = ein Kunde oder eine Domain
admin-tokens-choose-customer = Kunden auswählen
admin-tokens-last-day = Letzter Tag
admin-tokens-last-day-hint = in UTC; leer für unbefristet
admin-tokens-with-colleagues = Sieht auch die Kollegen, die das Telefon der Person sieht
admin-tokens-with-notes = Notizen der Personen immer anzeigen, etwa „Krank bis Freitag“
admin-tokens-make = Token erstellen
admin-tokens-offers = Token erstellen für
admin-tokens-search = Suchen
admin-tokens-valid = Gültige Tokens
admin-tokens-none = Es gibt kein Token.
admin-tokens-no-match = Kein Token passt zur Suche.
admin-tokens-for = Für
admin-tokens-made = Erstellt
admin-tokens-ends = Endet
admin-tokens-revoke = Widerrufen
admin-tokens-never = nie
admin-tokens-of-provider = Von Ihrem Anbieter festgelegt
admin-tokens-in-file = Die Tokens der Konfigurationsdatei sind hier nicht aufgeführt.
admin-tokens-title = Tokens
admin-tokens-screen = Wandanzeige
admin-tokens-screen-rights = Zeigt, wer verfügbar ist, und ändert nichts.
admin-tokens-user = Eine Person
admin-tokens-user-rights = Lässt ein Programm den Status einer Person lesen und setzen.
admin-tokens-reception = Empfang
admin-tokens-reception-rights = Sieht alle Personen und setzt ihren Status.
admin-tokens-pbx = Wählplan
admin-tokens-pbx-rights = Lässt die Telefonanlage abfragen, wohin ein Anruf geht, und einen Status per Sprachmenü setzen.
admin-tokens-scim = Verzeichnisabgleich
admin-tokens-scim-rights = Legt Personen an, ändert und sperrt sie, sonst nichts.
admin-tokens-usage = Rechnungen
admin-tokens-usage-rights = Liest die Nutzung aller Kunden, sonst nichts.
admin-tokens-administrator = Verwaltung
admin-tokens-administrator-rights = Darf alles, was ein Administrator darf.
admin-tokens-operator = Betrieb
admin-tokens-operator-rights = Darf alles, für alle Kunden.
admin-tokens-copy = Kopieren Sie das Token „{ $name }“ jetzt. Es wird nicht noch einmal angezeigt.

## Administration: connectors

admin-connectors-new = Neuer Konnektor: { $kind }
admin-connectors-change = { $name } ändern
admin-connectors-title = Konnektoren
admin-connectors-lead = Ein Konnektor meldet den Status von Personen an ein anderes System.
admin-connectors-name-hint = etwa helpdesk
admin-connectors-save = Konnektor speichern
admin-connectors-remove-confirm = Diesen Konnektor löschen? Das lässt sich nicht rückgängig machen.
admin-connectors-remove = Konnektor entfernen
admin-connectors-none = Es gibt keinen Konnektor.
admin-connectors-state = Zustand
admin-connectors-waiting = Wartend
admin-connectors-last-delivery = Letzte Übertragung
admin-connectors-problem = Problem
admin-connectors-in-file = in der Konfigurationsdatei
admin-connectors-of-provider = von Ihrem Anbieter festgelegt
admin-connectors-stopped = läuft nicht
admin-connectors-no-delivery = keine
admin-connectors-add = Konnektor hinzufügen
admin-connectors-domains = Nur Personen dieser Domains
admin-connectors-domains-hint = leer für alle
admin-connectors-webhook = Signierter Webhook
admin-connectors-url = URL
admin-connectors-webhook-url-hint = https://helpdesk.example/presence
admin-connectors-secret = Geheimer Schlüssel
admin-connectors-secret-hint = leer lassen, um einen neuen Schlüssel zu erhalten
admin-connectors-teams = Microsoft Teams
admin-connectors-teams-organisation = Microsoft-365-Organisation
admin-connectors-teams-organisation-hint = ihre Domain oder die Verzeichnis-ID
admin-connectors-teams-client = ID der Anwendung
admin-connectors-teams-secret = Geheimer Schlüssel der Anwendung
admin-connectors-teams-user = Benutzerprinzipalname
admin-connectors-teams-user-hint = etwa { "{email}" }; standardmäßig { "{user}" }@{ "{domain}" }
admin-connectors-teams-statuses = Status, die Teams anzeigt
admin-connectors-teams-statuses-hint = ohne Auswahl die üblichen
admin-connectors-teams-read = Anrufe, Besprechungen und Präsentationen in Teams schalten die Besetztlampen
admin-connectors-http = Beliebiger HTTP-Dienst
admin-connectors-http-url-hint = darf nach dem Host { "{user}" }, { "{email}" }, { "{status}" } und weitere enthalten
admin-connectors-http-method = Methode
admin-connectors-http-method-hint = standardmäßig POST
admin-connectors-http-headers = Header
admin-connectors-http-headers-hint = ein JSON-Objekt; null behält einen gespeicherten Wert
admin-connectors-http-json = Inhalt als JSON
admin-connectors-http-json-hint = etwa { "{\"state\": \"{status}\"}" }
admin-connectors-http-form = Oder der Inhalt als Formular
admin-connectors-http-object-hint = ein JSON-Objekt
admin-connectors-http-statuses = Andere Namen für Status
admin-connectors-http-success = Werte einer erfolgreichen Antwort
admin-connectors-copy = Gespeichert. Das andere System prüft die Signaturen mit diesem Schlüssel, der nicht noch einmal angezeigt wird.
admin-connectors-for-all = { $kind } für alle Kunden
admin-connectors-for-domains = { $kind } für { $domains }
admin-connectors-ok = in Ordnung
admin-connectors-failing = gestört
admin-connectors-unknown = unbekannt

## Administration: how people log in

admin-login-failed = Der letzte Versuch ist fehlgeschlagen
admin-login-first = Eine E-Mail-Adresse in { $domains } bei der ersten Firmen-Anmeldung
admin-login-title = Anmeldung
admin-login-lead = Wie sich Personen an diesen Seiten anmelden. Telefone und Tokens sind nicht betroffen.
admin-login-failures = Fehlgeschlagene Anmeldungen stehen im Protokoll.
admin-login-single-sign-on = Firmen-Anmeldung
admin-login-works = Kein Fehler gefunden
admin-login-last = Letzte Anmeldung oder letzter Test:
admin-login-redirect = Personen melden sich mit ihrem Konto bei Entra ID, Google, Okta oder einem anderen Dienst mit OpenID Connect an. Tragen Sie dort diese Umleitungs-URI ein:
admin-login-issuer = Aussteller-URL (Issuer)
admin-login-issuer-hint = leer schaltet die Firmen-Anmeldung aus
admin-login-client = Client-ID
admin-login-secret = Geheimer Clientschlüssel
admin-login-secret-hint = leer lassen, um den Schlüssel zu behalten
admin-login-save = Speichern und testen
admin-login-accepted = Was zugelassen ist
admin-login-required = Personen melden sich an mit
admin-login-any = jedem Passwort, auch dem eines Telefons
admin-login-password = einem Passwort für diese Seiten
admin-login-only-single-sign-on = der Firmen-Anmeldung allein
admin-login-always-accepted = Die Firmen-Anmeldung ist immer zugelassen.
admin-login-required-hint = Passwörter von Telefonen sind oft kurz oder anderen bekannt. Wer auf andere Weise angemeldet ist, muss sich erneut anmelden.
admin-login-unverified = Meldet die Firmen-Anmeldung keine bestätigte E-Mail-Adresse, braucht jede Person eine Einladung.
admin-login-ask-provider = Um das zu vermeiden, bitten Sie Ihren Anbieter, Ihre E-Mail-Domains einzutragen.
admin-login-verified = muss vom Anmeldedienst bestätigt sein
admin-login-trusted = gilt immer als vertrauenswürdig
admin-login-trusted-hint = Vertrauen Sie den Adressen nur, wenn niemand seine E-Mail-Adresse beim Anmeldedienst selbst anlegen oder ändern kann.
admin-login-save-choice = Auswahl speichern
admin-login-mail-domains = E-Mail-Domains
admin-login-owned = E-Mail-Domains, die diesem Kunden gehören
admin-login-owned-hint = mit Kommas
admin-login-mail-domains-hint = Eine E-Mail-Adresse in diesen Domains führt zur Firmen-Anmeldung dieses Kunden. Nur Sie können die Domains ändern.
admin-login-save-mail-domains = E-Mail-Domains speichern

## Administration: the audit log

admin-audit-newest = Dies sind die neuesten { $number } Einträge. Grenzen Sie die Suche oder den Zeitraum ein, oder exportieren Sie alle.
admin-audit-title = Protokoll
admin-audit-export = Als CSV exportieren
admin-audit-search = Suchen
admin-audit-search-hint = Wer, was oder bei wem
admin-audit-from = Von
admin-audit-to = Bis
admin-audit-partial = Nur Änderungen an Personen, Firmen und Tokens werden aufgezeichnet. Ihr Anbieter kann alle Änderungen aufzeichnen lassen.
admin-audit-none = Kein Eintrag gefunden.
admin-audit-entries = Einträge, neueste zuerst
admin-audit-what = Was
admin-audit-whom = Bei wem
admin-audit-who = Wer
admin-audit-when = Wann
admin-audit-by = von
admin-audit-visibility = wer den Status sieht
admin-audit-door-page = Webseite
admin-audit-door-phone = Telefon
admin-audit-door-accounts = Konten

## Administration: day and week

admin-chart-title-of = { $name }: Tag und Woche
admin-chart-empty = In der Woche mit { $day } ist kein Status aufgezeichnet.
admin-chart-times-in = Die Zeiten gelten in { $zone }.
admin-chart-shares = Die Höhe einer Farbe ist ihr Anteil an den { $people } Personen; die Tabellen zeigen den Durchschnitt pro Person.
admin-chart-sources = Das Diagramm zeigt die Status, die Personen, Telefone und Programme gemeldet haben. Ein Tischtelefon, das sich nur registriert und telefoniert, meldet möglicherweise keinen.
admin-chart-title = Tag und Woche
admin-chart-person-hint = Name oder Adresse
admin-chart-department = Oder Abteilung
admin-chart-no-department = keine
admin-chart-day = Tag
admin-chart-zone = Zeitzone
admin-chart-zone-hint = die dieses Browsers
admin-chart-hours = Die Stunden als Tabelle
admin-chart-by-hour = Zeit in jedem Status, nach Stunden
admin-chart-week = Die Woche
admin-chart-by-day = Zeit in jedem Status, nach Tagen
admin-chart-weeks = Wochen
admin-chart-earlier = Eine Woche früher
admin-chart-later = Eine Woche später
admin-chart-choose = Wählen Sie eine Person oder eine Abteilung, um die Zeit in jedem Status zu sehen.
admin-chart-no-status = Kein Status aufgezeichnet
admin-chart-begin = Beginn
admin-chart-some-people = Das Diagramm enthält nur { $read } von { $people } Personen: höchstens { $max }, und nur die rechtzeitig gelesenen.
admin-chart-incomplete = Einige Änderungen fehlen: Eine Person hat zu viele, oder der Verlauf wird noch eingelesen.
admin-chart-date = { $weekday ->
        [Monday] Montag
        [Tuesday] Dienstag
        [Wednesday] Mittwoch
        [Thursday] Donnerstag
        [Friday] Freitag
        [Saturday] Samstag
        [Sunday] Sonntag
       *[other] { $weekday }
    }, { $day }. { $month ->
        [January] Januar
        [February] Februar
        [March] März
        [May] Mai
        [June] Juni
        [July] Juli
        [October] Oktober
        [December] Dezember
       *[other] { $month }
    } { $year }
admin-chart-short-date = { $weekday ->
        [Mon] Mo
        [Tue] Di
        [Wed] Mi
        [Thu] Do
        [Fri] Fr
        [Sat] Sa
        [Sun] So
       *[other] { $weekday }
    } { $day }. { $month ->
        [Mar] März
        [May] Mai
        [Oct] Okt
        [Dec] Dez
       *[other] { $month }
    }

## Administration: refusals of the pages for telephony, integrations and the audit log, without a full stop

admin-settings-not-json = das Feld „{ $field }“ enthält kein gültiges JSON ({ $cause })
admin-settings-correct = korrigieren Sie es
admin-pbx-pickup-incomplete = zum Heranholen sind Anrufe von den Seiten aus und ein Präfix nötig
admin-pbx-set-both = stellen Sie beides ein
admin-pbx-no-numbers = für Anrufe von den Seiten aus fehlen die Nummern, die angerufen werden dürfen
admin-pbx-write-pattern = schreiben Sie _1XX für die Durchwahlen 100 bis 199
admin-lists-no-entries = die Liste hat keine Einträge
admin-lists-write-entries = tragen Sie welche ein, oder entfernen Sie die Liste
admin-rules-no-people = die Regel nennt keine Personen
admin-rules-enter-people = geben Sie deren Durchwahlen oder Adressen ein
admin-tokens-no-role = „{ $role }“ ist keine Rolle
admin-audit-reversed = der Zeitraum endet vor seinem Beginn
admin-audit-swap-dates = vertauschen Sie Beginn und Ende
admin-chart-late = der Verlauf wurde nicht rechtzeitig gelesen; versuchen Sie es erneut
