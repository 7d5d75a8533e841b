//! The memory and the time that a large calendar takes. This is the only test of its process, whose peak of memory it measures.

use std::fmt::Write;

use calendar::{DEFAULT_MAX_BYTES, UserCalendar};
use presence::time::Timestamp;

const SIZE: usize = 20 << 20;
/// 2 March 2026, in milliseconds.
const NOW: u64 = 1_772_409_600_000;

/// Returns the properties of the event with this number.
type Shape = fn(u64) -> String;

const SHAPES: [(&str, Shape); 4] = [
    ("a history", |n| {
        let guests = format!("ATTENDEE;CN=Guest;PARTSTAT=ACCEPTED:mailto:{n}@example.com\n").repeat(5);
        let (start, notes) =
            (time(NOW + 86_400_000 - n * 3_600_000), " dial-in details and notes\n".repeat(20));
        format!("UID:{n}\nDTSTART;TZID=Europe/Berlin:{start}\nDURATION:PT30M\n{guests}DESCRIPTION:\n{notes}")
    }),
    ("short events of this year", |n| {
        format!(
            "UID:{n}\nDTSTART:{}\nDURATION:PT1M\nSUMMARY:{n}\n",
            time(NOW + n * 7_919 % 250_000 * 120_000)
        )
    }),
    ("changes of one series", |n| {
        let at = time(NOW + n * 120_000);
        format!(
            "UID:1\nRECURRENCE-ID;RANGE=THISANDFUTURE:{at}\nDTSTART;TZID={n}:{at}\nDURATION:PT1M\nURL:{n:300}\n"
        )
    }),
    ("endless series", |n| {
        format!(
            "UID:{n}\nDTSTART:{}\nDURATION:PT1M\nRRULE:FREQ=WEEKLY\nDESCRIPTION:{n:900}\n",
            time(NOW - n * 420_000)
        )
    }),
];

#[test]
fn a_calendar_of_20_mib_takes_at_most_twice_its_size_and_a_time_that_grows_with_its_size() {
    let before = status("VmRSS:");
    let mut file = String::with_capacity(SIZE + 4_096);

    for (name, shape) in test_inputs::cases(&SHAPES[..1], &SHAPES) {
        let [small, large] = [SIZE / 16, SIZE].map(|size| {
            fill(&mut file, *shape, size);
            let began = cpu_ticks();
            let read =
                UserCalendar::default().meetings(file.as_bytes(), &[], Timestamp(NOW), DEFAULT_MAX_BYTES);
            assert!(!read.unwrap().0.is_empty(), "{name}");
            cpu_ticks() - began
        });

        let peak = status("VmHWM:") - before;
        println!("{name}: {peak} bytes with the file, {small} and {large} ticks");
        assert!(peak <= 2 * SIZE, "{name}: {peak} bytes");
        // A time that grows with the square would be 256 times as long.
        assert!(large <= 48 * (small + 1), "{name}: {small} and {large} ticks");
    }
}

fn fill(file: &mut String, shape: Shape, size: usize) {
    file.replace_range(.., "BEGIN:VCALENDAR\n");
    let mut number = 0;
    while file.len() < size {
        writeln!(file, "BEGIN:VEVENT\n{}END:VEVENT", shape(number)).unwrap();
        number += 1;
    }
    file.push_str("END:VCALENDAR\n");
}

fn time(milliseconds: u64) -> String {
    Timestamp(milliseconds).date().strftime("%Y%m%dT%H%M%S").to_string()
}

/// Returns a size of this process in bytes.
fn status(name: &str) -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let kilobytes = status.split_whitespace().skip_while(|word| *word != name).nth(1);
    kilobytes.unwrap().parse::<usize>().unwrap() * 1024
}

/// Returns the CPU time of this process (`utime`), which other processes do not lengthen.
fn cpu_ticks() -> u64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    stat.rsplit(") ").next().unwrap().split(' ').nth(11).unwrap().parse().unwrap()
}
