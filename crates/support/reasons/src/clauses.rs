//! The clauses that have a code: the name, the arguments and the English words of each.
//!
//! Programs read the names of clauses and arguments in the API's errors, and the language files of operators have them as ids
//! (`refusal-login-wrong`) and variables. So a released name keeps its meaning, and a released argument stays.
//! A new clause needs its line in `de.ftl` of `pages`; a test there fails without it.

use std::fmt::Display;

use crate::{Predicate, Reason};

/// Defines a function and a [`ClauseCode`] for each line. A line whose arguments differ from those in its words does not compile.
macro_rules! clauses {
    (
        statements { $($name:ident($($argument:ident),*) = $english:literal;)* }
        predicates { $($predicate:ident($($detail:ident),*) = $words:literal;)* }
    ) => {
        /// Names a clause, as its function and the API do.
        #[allow(non_camel_case_types)]
        #[derive(Clone, Copy)]
        pub enum ClauseCode { $($name,)* $($predicate,)* }

        /// A line for each code. One string, because an array of strings would add 80 bytes a line to the binary.
        static DEFINITIONS: &str = concat!(
            $(stringify!($name), " ", $english, "\n",)*
            $(stringify!($predicate), " {value} ", $words, "\n",)*
        );

        $(pub fn $name($($argument: &dyn Display),*) -> Reason {
            let _ = || drop(format!(concat!($english, "{}"), "" $(, $argument = $argument)*));
            Reason::of(ClauseCode::$name, &[$((stringify!($argument), $argument)),*])
        })*

        $(pub fn $predicate($($detail: &dyn Display),*) -> Predicate {
            let _ = || drop(format!(concat!($words, "{}"), "" $(, $detail = $detail)*));
            Predicate(Reason::of(ClauseCode::$predicate, &[$((stringify!($detail), $detail)),*]))
        })*
    };
}

impl ClauseCode {
    /// Returns the name and the English words of each clause, with its arguments in braces.
    pub fn definitions() -> impl Iterator<Item = (&'static str, &'static str)> {
        DEFINITIONS.lines().filter_map(|line| line.split_once(' '))
    }

    pub(crate) fn definition(self) -> (&'static str, &'static str) {
        ClauseCode::definitions().nth(self as usize).expect("the macro writes a line for each code")
    }
}

clauses! {
    statements {
        // Rights, statuses and call rules
        send_again() = "correct the request and send it again";
        see_calls() = "docs/calls.md describes the rules";
        see_calendars() = "see docs/calendars.md";
        language() = "this language is not offered";
        reopen_stream() = "open the stream again";
        resume_stream() = "call again with the last `position` as `after`";
        import_again() = "import the same file again; stored rows stay as they are";
        reload() = "load the page again";
        not_opened(address) = "this token does not open {address}";
        not_opened_all() = "this token does not open every address";
        not_opened_histories() = "this token does not open these histories";
        opens_only(path) = "this token opens only {path}";
        token_ended() = "this token was revoked or has ended";
        not_acting(address) = "this token may not act for {address}";
        account_ended() = "the account of this token is blocked or removed";
        status_hidden(address) = "the rules of {address} do not show the status to this log-in";
        token_data() = "a token has no data of its own";
        status_changed() = "the status has changed since the page was opened";
        save_again() = "check it, and save again";
        no_status() = "no status is chosen";
        choose_status() = "choose one of the six";
        custom() = "a custom status needs a text";
        write_note() = "write it into the note, then choose Custom";
        no_time() = "the time is missing";
        far_day() = "the end is not within the next twelve months";
        choose_time() = "choose a time, or a duration";
        status_ended() = "the end of the status has passed";
        choose_again() = "choose a status again";
        long_search(bytes) = "the search has {bytes} bytes";
        at_most(limit) = "at most {limit} are allowed";
        example(example) = "write for example {example}";
        examples(one, other) = "write for example {one} or {other}";
        forbidden(target) = "the tenant does not allow forwards to {target}";
        forbidden_idle(targets) = "the tenant does not allow forwards to {targets}, so they have no effect";
        other_target() = "choose another target";
        write_callers() = "write 100, alice@example.com, *@example.com or a pattern as _1XXX";
        write_one() = "write one number or address";
        write_one_of() = "write one of them";
        drop_zero(short, number) = "write {short} without the 0, or {number} if the 0 is dialled from abroad too";
        no_separators(number) = "write one number, without separators if it is {number}";
        number_or_range() = "it may be one number or a range";
        write_range(number) = "write {number} for one number, or both numbers of a range in full with .. between them";
        one_or_several() = "it may be one number or several";
        write_list(number, list) = "write {number} for one number, or {list} where a list is allowed";
        day_or_month() = "the day or the month may come first";
        write_delay() = "write 1 to 600 seconds";
        write_zone() = "write a name of the IANA database, as Europe/Vienna";
        summer_time(zone, city) = "the time zone {zone} has no summer time; write a city, such as {city}";
        shadowed(target) = "the forward to {target} follows one without hours, which applies first; one call has one target, so it has no effect while that one is there";
        voicemail_first(target) = "the forward to {target} waits 20 seconds, and FreePBX's voicemail answers after 15 by default; set the seconds to ring below those of the PBX";
        office_idle() = "the status available has forwards of its own, so the default forward by hours does not apply in it";
        hours_over(hours) = "the hours \"{hours}\" are over, or are all in `except`";
        quiet_idle(target) = "do not disturb refuses calls and does not send them to {target}";
        save_quiet() = "save the forwards on the page, or set `do_not_disturb.redirects`";
        country_code(code, prefix) = "no caller has the number {code}; write {prefix}* for all numbers that begin so";
        no_account(address) = "there is no account {address}, or it is blocked; check the spelling, and capitals";
        rules_ignored(domain) = "the PBX of {domain} has not asked Vedette about any call since Vedette started, and sends no call of this user through Vedette, so the forwards have no effect, and do not disturb only with `shares_dnd`; set them at the PBX, or have the PBX ask (docs/calls.md)";
        no_link() = "there is no URL like https://example.com/alice.ics";
        write_link() = "write it as https://example.com/alice.ics, with a host in ASCII (xn--)";
        calendar_password() = "a calendar with a user name and password cannot be read";
        secret_link() = "use the secret address that calendar programs offer for this, or send the file";
        no_calendar() = "this is not a calendar, because the line BEGIN:VCALENDAR is missing: use the address or the export in the format iCalendar (.ics), and keep its line ends (with curl: --data-binary)";
        pbx_silent() = "the PBX did not answer";
        wait() = "wait, then send it again";
        call_forbidden(number) = "{number} is not in `calls.allowed` of the PBX's control link";
        call_no_phone() = "no address of this user is an extension with a hint (AMI) or a registered phone (event socket) at the PBX";
        call_alias() = "give the account the extension as an alias; with AMI check `ami.contexts`";
        call_rate(seconds) = "too many calls were started in the last minute; the next is possible in {seconds} s";
        call_link() = "the control link of the PBX is down, or has too many open actions";
        call_refused() = "the PBX refuses the call";
        call_rights() = "check `calls` of the control link; an AMI user needs `write = originate`";
        suspended(domain) = "the service for {domain} is suspended";
        resume() = "ask your provider to resume it";

        // Log-ins
        login_wrong() = "the account or the password is wrong";
        login_check_both() = "check both";
        login_missing() = "the account or the password is missing";
        login_write_both() = "write both";
        login_other_domain(domain) = "in another domain than {domain}, write the account with its domain";
        login_length(length) = "the new password has {length} characters";
        login_needed_length(least, most) = "it needs {least} to {most}";
        login_monotonous(least) = "the new password has fewer than {least} different characters";
        login_is_name() = "the new password is your name or your address";
        login_choose_another() = "choose another one, such as a few words";
        login_differ() = "the two new passwords differ";
        login_twice() = "write the same password twice";
        login_present_wrong() = "the present password is wrong";
        login_not_of_phone() = "write that of these pages, not that of your phone";
        login_invitation_gone() = "the invitation was used, was replaced by a newer one, is older than 7 days, or has ended with the rights of its maker";
        login_new_invitation() = "log in, or ask your administrator for a new invitation";
        login_blocked() = "you are blocked, or your address has no account for phones";
        login_ask() = "ask your administrator";
        login_overloaded() = "too many log-ins are being checked";
        login_in_seconds() = "try again in a few seconds";
        login_no_issuer() = "single sign-on is not set up for this name";
        login_ambiguous() = "this mail address does not identify your company";
        login_name_company() = "write your address or the name of your company, or log in with a password";
        login_unmatched() = "the answer of the provider belongs to no log-in that this browser began in the last 10 minutes";
        login_begin_again() = "begin the log-in again";
        login_provider() = "single sign-on failed";
        login_try_again() = "try again";
        login_show_text() = "if that fails too, show this text to your administrator";
        login_unverified() = "the provider knows you, but names no verified mail address";
        login_mail_unknown(mail) = "the provider knows you as {mail}, but no person of the directory has this mail address, or several have it";
        login_person_bound(mail) = "the person with the mail address {mail} logs in with another account of the provider";
        login_ask_invitation() = "ask your administrator for an invitation";
        login_identity_taken() = "this account of the provider belongs to another person";
        login_other_account() = "log in there with another account, or ask your administrator";
        login_cancelled() = "the log-in was cancelled or refused at the provider";
        login_refused(code) = "the provider refused the log-in ({code})";
        login_try_or_ask() = "try again, or ask your administrator";
        login_changed() = "the account or its invitation was changed at the same time";
        login_no_phone_password() = "your company does not accept the password of a phone here";
        login_phone_password_closed() = "another person may have this extension, so its phone password is not accepted here";
        login_ask_to_allow() = "use your password of these pages, or ask an administrator or your provider to allow it";
        login_use_password() = "use your password of these pages, or ask your administrator for an invitation";
        login_no_passwords() = "your company accepts no passwords here";
        login_use_single_sign_on() = "use single sign-on";
        login_token() = "a token has no account";
        login_wrong_of_phone() = "the user name or the password is wrong";

        // Colleagues
        colleague_hidden(who) = "{who} is not among the people whom you may see";
        colleague_search() = "search among the colleagues";
        colleague_changed(who, old, new) = "{who} has changed from {old} to {new}, so nothing was done";
        colleague_repeat() = "repeat it if you mean this person";
        colleague_silent() = "the phone no longer rings";
        colleague_call() = "call the person instead";
        colleague_favourites(value) = "{value} favourites are more than a browser keeps";
        colleague_remove() = "remove a favourite first";
        colleague_chosen(value) = "{value} people are chosen";
        colleague_mark(value) = "mark 1 to {value} people";
        colleague_missing() = "some presence servers do not answer, so people with this status may be missing";
        colleague_many(value) = "these are more people than the {value} that are shown at most";
        colleague_fewer() = "name fewer people, or use the page of colleagues, which has all of them";

        // Forms, calls and lists
        as_person() = "log in as a person";
        nothing_chosen() = "nothing is chosen";
        use_buttons() = "use the buttons of the page";
        session_unknown() = "the session is unknown";
        session_ended() = "the session has ended; log in again";
        stream_login() = "the stream needs a log-in";
        challenge() = "no manager accepts an answer to its challenge";
        bad_invitation() = "the invitation is not valid";
        provider_silent() = "the provider did not answer in time";
        not_served(domain) = "the domain {domain} is not served here";
        check_address() = "check the URI and its domain";
        ask_administrator() = "ask an administrator of the tenant, or an operator";
        upgrade() = "finish the upgrade with `vedette ctl upgrade finish`";
        remove_unneeded() = "remove what is no longer needed, then send it again";
        slow_down() = "slow down, or close what is no longer needed";
        check_password(seconds) = "check the password; retry in {seconds} s";
        changed_by_others() = "the document is being changed by others";
        no_leader() = "no leader takes the request; nothing was done";
        restarting() = "this manager is starting or stopping";
        no_majority() = "this manager does not reach a majority of the managers that hold this data; it may only be too slow for them, which `vedette ctl status` would show";
        leaderless() = "the managers that hold this data have no leader, so a majority of them may be down";
        overloaded() = "this manager has too many waiting requests (`limits.pending`)";
        billing() = "billing does not answer";
        long_note(bytes) = "the note has {bytes} bytes";
        limit(limit) = "the limit is {limit}";
        at_most_bytes(limit) = "at most {limit} bytes are allowed";
        other_account(address) = "{address} is an alias of another account by now";
        customer_suspended() = "the service for this customer is suspended";
        token_phone() = "a token has no phone";
        other_pbx() = "the person has the PBX of another domain";
        dial() = "dial the number at your phone";
        dial_or_add() = "dial it at the phone, or have it added";
        no_calls() = "the PBX of this domain has no `ami.calls` or `event_socket.calls`";
        no_pickup() = "the control link of the PBX has no `calls.pickup`";
        enable_calls() = "enable it in the settings of the PBX";
        not_watching(user, other) = "{user} may not watch {other}";
        list_follows_directory(list) = "{list} follows the directory";
        change_people_there() = "change the people there";
        stored_list_unread(reason) = "the stored list cannot be read: {reason}";
        list_unchanged() = "the list would stay the same";
        change_list() = "add people who are not in it, or remove people who are";
        foreign_list(address) = "{address} is a list of another domain";
        own_list() = "name its people, or a list of your own domain";
        name_department() = "name a department of the directory";
        name_foreign_department() = "name a department of the directory, as department.NAME@DOMAIN if it is in another domain";
        spelling_or_address(address) = "check the spelling, or write {address} if that is an address without an account";
        no_single_person(name) = "no single person has the name {name}";
        write_domain() = "write the address with its domain";
        lists_unread() = "the managers cannot read the lists at present";
        live_pages() = "this server has reached its limit of live pages and streams of states";
        large_rules(bytes, limit) = "the call rules have {bytes} bytes, more than {limit}";
        remove_some() = "remove some of them";
        reverse_zone(zone) = "the time zone {zone} has the reverse sign of its offset from UTC, and no summer time; write a city";
        every_day(times, days) = "{times} applies on every day; for the days of \"{days}\" only, write a comma in place of the semicolon";
        list_as_caller(list) = "{list} is a list, which does not stand for its members here; name them";
        other_domain(other, domain) = "{other} is another domain than {domain}; check the spelling";
        domain_spelling() = "check its spelling, or add it to `domains`";
        only_domain(domain, other) = "the domain {domain} is not served here; use {other}";
        wrong_passwords() = "too many wrong passwords from this address; wait for a minute";
        renumbered() = "the holder of an address in the request is being erased or renumbered";
        doubt(meaning) = "it may be {meaning}, and no account of this name is known";
        write_doubted(spelling, address) = "write {spelling} for that, or {address} for one user";

        // Calendars
        calendar_file() = "the options of a calendar that was sent as a file change only with the file; send it again, or write an address here";
        server_answers(status) = "the server answers {status}";
        no_connection() = "no connection or no answer";
        slow_server(seconds) = "no complete answer within {seconds} s";
        no_host() = "the host has no address";
        private_host() = "the host has no public address";
        private_address(address) = "the address {address} is not public; only an operator can permit its network";
        calendar_networks() = "`manager.calendar_networks` lists the permitted private networks";
        calendar_owner() = "the owner is unknown, so declined meetings count too; set `owner`, or the person's mail address";

        // Typed addresses, numbers and patterns
        write_address(example) = "write an address such as {example}";
        no_user() = "the user is missing";
        no_at() = "it needs a user and a domain with an @ between them";
        two_ats() = "it has more than one @, and one in the user is written %40";
        bad_domain() = "the domain is missing or holds more than letters, digits, hyphens and dots";
        address_or_domain() = "write one address, or a domain as @example.com";
        one_address(example) = "write one address, such as {example}";
        write_prefix() = "write * for every caller, 12* for a prefix, or a number";
        write_caller() = "write 100, sip:alice@example.com or a pattern as _1XXX";
        cell_as_text() = "format the cell as text, and write the number again";
        full_range() = "write both numbers in full, as in 101..110, and one range for each length";
        write_number_or_range(number, range) = "write {number} for one number, or {range} for the range";
        shorter_range() = "write a shorter range";
        no_spaces() = "write the number in quotes, or without spaces";
        range_like() = "write a range such as 100..199";
        their_addresses() = "write their addresses";
        scheme() = "its scheme is not sip:, sips: or pres:";
        slashes() = "the two slashes belong to web addresses";
        number_domain() = "a telephone number needs a domain";
        pattern_or_digits() = "write _ before a pattern, as in _1XX, or a number with digits only";
        user_or_range() = "it may be one user, or a range or pattern";
        range_without_domain(address) = "write a range without the domain, or {address} for one user";
        each_domain() = "write each domain, as *@example.com";
        several_patterns() = "it may be one pattern or several";
        one_pattern() = "write one pattern without spaces, or commas between several";
        write_star() = "write ! instead, or [*]";
        domain_or_pattern() = "write *@example.com for a domain, or a pattern such as _1XX without a domain";
        pattern_remedy(remedy) = "{remedy}";

        // Typed hours
        last_day() = "write the last day too, as in 2027-01-04 - 2099-12-31";
        semicolon() = "write ; between dates and days that each apply";
        begin_noon() = "it may begin before or after noon";
        end_noon() = "it may end after noon, or on the next morning";
        noon() = "it may be before or after noon";
        write_either(one, other) = "write {one} or {other}";
        together() = "its dates, days and times may belong together or each apply";
        write_order() = "write dates before days before times if they belong together, and ; between them if each applies";

        // People
        person_exists(address) = "a person has the address {address} already";
        change_or_erase() = "change that person, or erase the person first";
        no_person(address) = "the directory has no person with the address {address}";
        check_or_add() = "check the address, or add the person";
        bad_person_address(flaw) = "the address {flaw}";
        name_has_field() = "the name of the person has a field of its own";
        text_length(field, count) = "the {field} has {count} characters";
        write_mail() = "write it as anna@example.com";
        foreign_domain(domain) = "{domain} is no domain of this log-in";
        use_domain(domains) = "use {domains}";
        being_erased(address) = "the former holder of {address} is being erased";
        write_alias() = "write one such as 101, +43 1 2345 or anna";
        many_aliases(address, limit) = "{address} has more than {limit} aliases";
        remove_aliases() = "remove some";
        main_address_taken(address) = "{address} is the main address of a person";
        merge_or_erase() = "merge the two, or erase that person first";
        alias_taken(address, owner) = "{address} is an address or the login of {owner}";
        remove_from_person() = "remove it from that person first";
        no_phone_account(address) = "{address} has no account for phones";
        password_of_login() = "the stored password is valid only with the present login";
        set_sip_password() = "set the SIP password too";
        people_limit(tenant, people, limit) = "{tenant} would have {people} people, and its limit is {limit}";
        erase_leavers() = "erase the people who have left, or ask the operator to raise the limit";
        write_among(people) = "write one of {people}";
        no_such_name(name) = "no person has the name {name}";
        did_you_mean(people) = "did you mean {people}?";

        // Changes of extensions, merges and pairs
        bad_extension(flaw) = "the new extension {flaw}";
        name_needs_swap() = "the name of a colleague needs a swap";
        no_pair() = "no pair is chosen";
        choose_pair() = "choose a person and a number";
        write_other_number() = "write one other number, such as 205";
        no_swap_partner(address) = "no person has {address} as the main address";
        without_swap() = "change the extension without a swap";
        extension_supplied(address) = "billing or the accounts file decides by its person id who has {address}";
        change_extension_there() = "change the extension there";
        check_person_address() = "check the address";
        is_alias(address) = "{address} is an alias or a login";
        name_main_address() = "name the main address of the person, or change the aliases";
        being_changed(address) = "{address} is being erased or renumbered";
        alias_of_other(address) = "{address} is an alias or the login of another person";
        extension_of(address, name) = "{address} is the extension of {name}";
        extension_of_other(address) = "{address} is the extension of another person";
        swap_or_merge() = "swap the two, merge them if they are one person, or give that person another extension";
        named_twice(address) = "{address} is named twice";
        name_other_entry() = "name the other entry of this person";
        merge_domains(other, address) = "{other} is in another domain than {address}, where other rules apply";
        erase_and_alias() = "erase one entry, and add its address as an alias";
        merge_supplied(address) = "the account {address} would add the second entry again";
        remove_account_first() = "remove it in billing or the accounts file first, or keep that address";
        merge_two_users() = "the identity provider has a user for each of the two entries";
        delete_one_user() = "if they are really one person, delete one of these users there first";
        bad_pair(person, entry) = "{person} and {entry} are not a person without a number and an active number";
        merge_on_page() = "to give a leaver's number to a successor, erase the leaver and import the phone system again; the page of a person, and `vedette ctl people merge`, merge any two entries";
        in_two_pairs(address) = "{address} is in two pairs";
        keep_one_pair() = "keep one of them";
        pair_changed(address) = "{address} is another person than in the list of pairs";
        read_pairs_again() = "read that list again; nothing was changed";

        // Tokens and invitations
        end_passed() = "the end is in the past";
        write_later_end() = "write a later one, or none";
        person_blocked(address) = "{address} is blocked";
        end_block() = "an administrator must end the block first";
        add_person() = "add the person first";
        write_token_name(limit) = "write 1 to {limit} characters without @";
        token_exists(name) = "there is a token {name} already";
        rename_or_revoke() = "choose another name, or revoke that token";

        // Lists, and rules about watchers
        write_future_account(address) = "write {address} if it is a list or a future account";
        address_of_user(address) = "{address} is the address of a user, so it cannot be a list";
        other_list_address() = "give the list an address that no account has";
        address_of_list(address) = "{address} is the address of a list";
        other_extension_than_list() = "choose another extension, or remove the list first";
        other_address_than_list() = "choose another address, or remove the list first";
        list_too_long(limit) = "the list has more than {limit} entries, which is the limit";
        several_lists() = "use several lists";
        list_entries(address, entries) = "the list {address} has {entries} entries";
        rule_reversed() = "the rule ends before it begins";
        swap_times() = "swap `from` and `until`";
        remove_exception() = "remove it, or the rule";
        correct_exception() = "correct its domain, remove it, or name its domain or * as the watchers";
        rule_ended(until) = "the rule has ended already, at {until}";
        rule_empty() = "the exceptions leave no watcher in the rule";
        rule_shows_more(watcher, rule) = "{watcher} still sees more by the rule {rule}";
        rule_handles(watcher, handling, rule) = "{watcher} still gets `{handling}` by the rule {rule}";
        remove_or_except() = "remove that rule, or give it an exception";
        rule_outweighs(rule) = "the rule outweighs {rule}: make that domain an exception if its rule is to apply";

        // Files of people
        and_more(first, more) = "{first} and {more} more";
        file_encoding() = "the file is not in UTF-8 and is read as Windows-1252: if names look wrong, choose its encoding";
        file_no_rows() = "the file has no row with an address";
        write_rows() = "write a row for each person below the header row";
        file_no_header() = "no row names a column with the address or the extension";
        choose_column() = "choose which column has it, or begin with a row such as extension,name,department,email";
        header_is_person(address) = "the first row is a person, {address}, and names no columns";
        add_header() = "begin the file with a row such as extension,name,department,email";
        columns_alike(one, other, meaning) = "{one} and {other} are both chosen as {meaning}";
        choose_one_column() = "choose one";
        columns_unread() = "these columns are not read";
        columns_kept() = "these columns are read as chosen in an earlier import";
        column_role() = "the column `role` has the roles of another system, and is not read: choose its meaning, or name it `vedette_role`, to use it";
        column_voicemail(column) = "mail addresses are also read from `{column}`, and a person can log in by a mail address: check that each is the person's own";
        address_from_mail() = "the file has no column of extensions, so the address of a new person is the mail address, if that is in the SIP domain";
        address_from_phone(column) = "the file has no column of extensions, so the address of a new person is the number in `{column}`, or else the mail address, if that is in the SIP domain";
        lines_odd_cells() = "further cells cannot be read and are left out, on these lines";
        lines_header() = "these lines repeat the header row";
        lines_devices() = "these lines are further devices of an extension, and are passed over";
        lines_totals() = "these lines are totals or headings, and are passed over";
        lines_shared_phone() = "these lines share a business phone, so it is not used as their address";
        lines_no_number() = "the extension on these lines is no number";
        lines_roles() = "the roles on these lines are passed over; a column `vedette_role` can have user, reception and administrator";
        maybe_listed_twice() = "people without a number stand beside numbers without a person, so some may be listed twice; pair them on the page People, or with `vedette ctl people pairs`";
        no_sip_passwords(count) = "{count} of the new people have no SIP password, which their phones need unless the PBX checks the passwords";
        nothing_changed() = "nothing was changed";
        lines_unmatched() = "these lines have no readable number, mail address or id, so their people may count as missing";

        // The features of a PBX
        setting(field) = "`{field}`";
        write_number_or_pattern() = "write one such as 600, or a pattern such as _1XX";
        pbx_dnd_works() = "the PBX grants the rights, and its lamps show do not disturb";
        pbx_no_dnd_device(device) = "no hint has the device {device}; only FreePBX shares its do not disturb";
        pbx_no_queues() = "the PBX has no queues; load its module app_queue";
        pbx_queues_work() = "the PBX lists its queues; without `agent` in `read`, which cannot be tested, changes show a minute late";
        pbx_grants() = "the PBX grants the right";
        pbx_rights_unread() = "not tested: the list of the user's rights could not be read";
        pbx_wrong_channel(channel, phone) = "the caller's phone {channel} is in no hint of the PBX, whose phones have names such as {phone}; correct `channel`";
        pbx_slot_forbidden(slot) = "calls work, but a call that is parked at {slot} cannot be taken; add the parking slots to the allowed numbers";
        pbx_needs_right(right) = "the PBX does not allow it; add `{right}` to `write` in manager.conf, and run `manager reload`; the link needs up to 30 s to take new rights";
        pbx_needs_rights(one, other) = "the PBX does not allow it; add `{one}` and `{other}` to `write` in manager.conf, and run `manager reload`; the link needs up to 30 s to take new rights";
        pbx_has_context(context) = "the PBX grants the right, and has the context {context}";
        pbx_lacks_context(context) = "the dialplan of the PBX lacks the context {context}; correct the setting";
        pbx_has_prefix(prefix, context) = "the PBX grants the right, and has the prefix {prefix} in {context}";
        pbx_lacks_prefix(prefix, context) = "the dialplan of the PBX lacks the prefix {prefix} in {context}; correct the setting";
        pbx_dialplan_unknown() = "the PBX grants the right, but its dialplan is not tested; try a call, or load its module func_dialplan";

        // Flaws of a typed address
        write_instead(address) = "write {address}";
        bad_escape() = "two hexadecimal digits must follow each %, and a % itself is written %25";
        user_space() = "the user begins or ends with a space";
        user_bracket(character) = "the user holds the quotation mark or bracket {character}";
        user_invisible(code) = "the user holds the invisible character U+{code}";

        // What a door treats in its own way
        no_manager(addresses) = "no manager answers ({addresses})";
        retry_soon() = "retry in a few seconds";
        request_rate() = "there are more requests than `http.rate` allows";
        start_newer_release() = "start the newer release there, then finish the upgrade again";
        list_pbxs() = "`GET /v1/pbxs` lists them";
        list_connectors() = "`GET /v1/connectors` lists them";
        list_tenants() = "`GET /v1/tenants` lists them";
        name_pbx_domain() = "name that of the PBX with `domain`";
        operator_field(field) = "`{field}` is only for a PBX that the operator enters";
        operator_state() = "the state of the cluster is for its operator";
        put_calendar(uri) = "`PUT /v1/calendars/{uri}` sets one";
        find_people() = "`GET /v1/people?search=` finds people, and `POST /v1/people` adds a person";
    }
    predicates {
        own_target() = "is an address of the user itself, so the call would come back";
        no_target() = "is neither a number nor a URI";
        no_caller() = "is neither a number nor an address";
        no_address() = "is not an address";
        many_targets() = "stands for many targets";
        several_targets() = "has several targets, and a call goes to one";
        trunk_zero() = "has a 0 after its country code";
        range() = "is a range of numbers";
        ambiguous() = "is ambiguous";
        no_year() = "has a date without a year of four digits";
        no_date() = "has a date that is in no calendar";
        dates_reversed() = "has dates that end before they begin";
        no_end() = "has a time without an end";
        unknown_word(word) = "has the word {word}, which is not an English day or month";
        duration() = "is not a duration";
        delay() = "is not a delay";
        zone() = "is not a time zone";
        bad_link() = "is not the URL of a web server";
        no_people() = "has no people";
        unknown_name() = "is no person, list or department";
        address_like(example) = "is not an address such as {example}";
        double_at() = "has @ twice in a row";
        several_users() = "stands for several users";
        whole_domain() = "is a whole domain";
        no_tel() = "is not a tel URI";
        no_sip() = "is not a SIP URI";
        escape() = "has letters that a URI must escape; write é as %C3%A9";
        headers() = "has headers or a method, which a call must not get; remove them";
        unknown_callers() = "stands for unknown callers, who are on no list";
        no_prefix() = "is neither the number of a caller nor a prefix";
        dropped_digits() = "is a number whose last digits a spreadsheet has dropped";
        bad_range() = "is a range whose last number is not the higher one, or has another length";
        long_range(limit) = "has more than {limit} numbers";
        only_country() = "is a country code without a number";
        pattern_here() = "is a pattern, and only single users can be named here";
        wildcard_here() = "has a wildcard, and only single users can be named here";
        pattern_end() = "has characters after . or !, which end a pattern";
        pattern_empty() = "is empty";
        pattern_long() = "describes more than 64 characters";
        empty_brackets() = "has empty brackets";
        pattern_characters() = "has characters that no number has";
        open_bracket() = "has [ without ]";
        like_pattern() = "looks like a pattern";
        wildcard_domain() = "has a wildcard in its domain";
        no_domain() = "has no valid domain";
        pattern_star() = "ends with *, which a pattern takes as a key";
        wildcard_part() = "has a wildcard in a part of an address";
        several_hours() = "has several hours";
        open_begin() = "has a begin without an end";
        never_holds() = "never holds, because none of its dates is on one of its days";
        open_dates() = "has a range of dates without an end";
        open_days() = "has a range of days without an end";
        mixed_span() = "has a span that does not lead from one day to another day, or date to date";
        span_time() = "has a span whose last day is without a time";
        span_reversed() = "has a span that does not end after it begins";
        one_am() = "has am or pm at only one of two times";
        same_times() = "has times that begin when they end";
        am_hour() = "has an hour that is not from 1 to 12 before am or pm";
        bad_time() = "has a time that is not from 00:00 to 24:00";
        stray_number(number) = "has {number}, which is neither a date nor a time";
        stray_sign(sign) = "has {sign} where a date, a day or a time must be";
        only_month() = "has a month without a day";
        large_number() = "has a number that is too large";
        no_mail_address() = "is not one mail address";
        no_alias() = "is no number and no address";
        no_new_extension(address) = "is not a new extension for {address}";
        no_token_name() = "cannot be the name of a token";
        no_account_name() = "is not the name of an account";
        except_all() = "in `except` leaves no watcher";
        except_stranger() = "in `except` is none of the rule's watchers";
        no_number() = "is no number";
        no_dialplan_name() = "is no name in a dialplan; use letters, digits and *#+-_.";
        no_name_template(placeholder, example) = "is not one name with {placeholder}; write it like {example}";
    }
}
