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
me-call-link-down = Im Moment besteht keine Verbindung zur Telefonanlage; der Status Ihres Telefons ist daher unbekannt. Anrufe hängen nicht von dieser Verbindung ab.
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
login-single-sign-on = Single Sign-on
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
account-by-single-sign-on = Single Sign-on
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
refusal-login-no-issuer = für diesen Namen ist kein Single Sign-on eingerichtet
refusal-login-ambiguous = aus dieser E-Mail-Adresse geht Ihre Firma nicht hervor
refusal-login-name-company = geben Sie Ihre Adresse oder den Namen Ihrer Firma ein oder melden Sie sich mit einem Passwort an
refusal-login-unmatched = die Antwort des Anmeldedienstes gehört zu keiner Anmeldung, die dieser Browser in den letzten 10 Minuten begonnen hat
refusal-login-begin-again = beginnen Sie die Anmeldung von vorn
refusal-login-provider = Single Sign-on ist fehlgeschlagen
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
refusal-login-use-single-sign-on = verwenden Sie Single Sign-on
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
colleagues-cannot-call = Die Telefonanlage kann diesen Anruf nicht für Sie aufbauen oder heranholen. Prüfen Sie, ob Ihr Telefon verbunden ist.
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
wall-parking = Parkpositionen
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
