//! The time zones of the system, which a process reads once.

use std::process::Command;

use crate::{event, read};

const NAME: &str = "system_zones::a_zone_of_the_system_outweighs_that_in_the_binary_which_has_the_others";

#[test]
fn a_zone_of_the_system_outweighs_that_in_the_binary_which_has_the_others() {
    let folder = concat!(env!("CARGO_TARGET_TMPDIR"), "/zoneinfo");
    if std::env::var_os("TZDIR").is_some_and(|set| set == folder) {
        for (zone, start) in [("Europe/Berlin", "04:00"), ("Asia/Tokyo", "00:00")] {
            let file = event(&format!("DTSTART;TZID={zone}:20260115T090000\nDURATION:PT1H"));
            assert_eq!(read(&file, "2026-01-15", "2026-01-15")[0][11..16], *start, "{zone}");
        }
        return;
    }
    // RFC 8536 section 3: no transition, and one type of time, 5 hours east.
    let numbers = [0, 0, 0, 0, 1, 4, 5 * 3_600].map(u32::to_be_bytes).concat();
    std::fs::create_dir_all(format!("{folder}/Europe")).unwrap();
    std::fs::write(
        format!("{folder}/Europe/Berlin"),
        [&b"TZif"[..], &[0; 16], &numbers, b"\0\0+05\0"].concat(),
    )
    .unwrap();

    let child =
        Command::new(std::env::current_exe().unwrap()).arg(NAME).env("TZDIR", folder).output().unwrap();

    let output = String::from_utf8_lossy(&child.stdout);
    assert!(output.contains("ok. 1 passed"), "{output}");
}
