use std::assert_matches;

use placement::topology::Member;
use placement::{ClusterId, NodeId, SlotTable};
use proptest::prelude::*;

use super::*;

#[test]
fn a_backup_is_read_back_in_pieces_of_any_size() {
    let parts = parts(&[&["a", "bc"], &[]]);
    let whole = written(&parts).concat();

    for piece in [1, 7, whole.len()] {
        assert_eq!(read(whole.chunks(piece)), (parts.clone(), Ok(())), "{piece}");
    }
}

#[test]
fn an_incomplete_backup_is_not_reported_as_damaged() {
    let pieces = written(&parts(&[&["a"], &["b"]]));
    let whole = pieces.concat();

    for end in 0..whole.len() {
        assert_eq!(read([&whole[..end]]).1, Err(BadBackup::Short), "{end}");
    }
}

#[test]
fn a_lost_duplicated_or_moved_part_is_detected() {
    let pieces = written(&parts(&[&["same", "same", "same"]]));
    let without = |at: usize| {
        pieces.iter().enumerate().filter(move |(place, _)| *place != at).map(|(_, piece)| &piece[..])
    };

    assert_eq!(read(without(3)).1, Err(BadBackup::Damaged(3)));
    let doubled = pieces[..4].iter().chain(&pieces[3..]);
    assert_eq!(read(doubled.map(|piece| &piece[..])).1, Err(BadBackup::Damaged(4)));
    let followed = pieces.iter().chain(&pieces[..1]);
    assert_eq!(
        read(followed.map(|piece| &piece[..])).1,
        Err(BadBackup::TrailingBytes(pieces.concat().len() as u64))
    );
}

#[test]
fn other_formats_and_other_files_have_different_errors() {
    assert_eq!(
        read([b"VEDBACK2, and whatever that release writes".as_slice()]).1,
        Err(BadBackup::AnotherVersion)
    );
    assert_eq!(read([b"\x1f\x8b\x08".as_slice()]).1, Err(BadBackup::NoBackup));
    assert_eq!(read([b"\x1f\x8b\x08 and more".as_slice()]).1, Err(BadBackup::Compressed("gunzip")));
    assert_eq!(read([b"PK\x03\x04 and a long archive".as_slice()]).1, Err(BadBackup::NoBackup));
    // Field 99 of a later release.
    let mut encoder = BackupEncoder { next: 0 };
    let mut unknown = BytesMut::from(&encoder.keep_alive()[..MAGIC.len()]);
    let content = [0x9a, 0x06, 0x00];
    unknown.extend_from_slice(&3_u32.to_le_bytes());
    unknown.extend_from_slice(&checksum(0, &content).to_le_bytes());
    unknown.extend_from_slice(&content);
    assert_eq!(read([&unknown[..]]).1, Err(BadBackup::AnotherVersion));
}

#[test]
fn a_failed_backup_contains_the_reason_and_empty_parts_are_skipped() {
    let mut encoder = BackupEncoder::default();
    let pieces = [
        encoder.part(parts(&[&[]])[0].clone()),
        encoder.keep_alive(),
        encoder.failed("the disk is full".into()),
    ];

    let (parts, outcome) = read(pieces.iter().map(|piece| &piece[..]));

    assert_eq!((parts.len(), outcome), (1, Err(BadBackup::Failed("the disk is full".into()))));
}

#[test]
fn a_backup_without_a_group_or_a_chunk_is_damaged() {
    let whole = parts(&[&["a"], &["b"]]);
    let lacking = |at: usize| {
        let parts: Vec<_> = whole
            .iter()
            .enumerate()
            .filter(|(place, _)| *place != at)
            .map(|(_, part)| part.clone())
            .collect();
        read([&written(&parts).concat()[..]]).1
    };

    for at in 0..whole.len() - 1 {
        assert_matches!(lacking(at), Err(BadBackup::Damaged(_)), "{at}");
    }
}

#[test]
fn files_and_entries_are_read_back_and_a_file_name_that_is_a_path_is_refused() {
    let with_file = |name: &str| {
        let mut parts = parts(&[&["a"]]);
        let BackupPart::Group(group) = &mut parts[1] else { panic!("{parts:?}") };
        group.file_pieces = 1;
        parts.insert(2, BackupPart::File(BackupFilePiece { name: name.into(), data: "changes".into() }));
        parts.insert(4, BackupPart::Entry(BackupEntry { index: 41, term: 2, data: "commands".into() }));
        parts
    };
    let read_back = |name| read([&written(&with_file(name)).concat()[..]]);

    assert_eq!(read_back("2026-03-01-j4"), (with_file("2026-03-01-j4"), Ok(())));
    for name in ["", "..", "../node", "a/b"] {
        assert_eq!(read_back(name).1, Err(BadBackup::Damaged(2)), "{name}");
    }
}

proptest! {
    #[test]
    fn every_damaged_byte_is_seen_before_its_part_is_believed(at: prop::sample::Index, flip in 1_u8.., size in 1_usize..400) {
        let parts = parts(&[&["a chunk of the first group", ""], &["another one"]]);
        let mut damaged = written(&parts).concat();
        let at = at.index(damaged.len());
        damaged[at] ^= flip;

        let (found, outcome) = read(damaged.chunks(size));

        prop_assert!(outcome.is_err());
        prop_assert_eq!(&parts[..found.len()], &found[..]);
    }

    #[test]
    fn no_bytes_make_a_reader_panic(bytes: Vec<u8>, has_magic: bool) {
        let magic = if has_magic { MAGIC.as_slice() } else { &[] };

        prop_assert!(read([magic, &bytes[..]]).1.is_err());
    }
}

/// A backup of groups with these chunks.
fn parts(groups: &[&[&'static str]]) -> Vec<BackupPart> {
    let slots = SlotTable::round_robin(groups.len() as u32);
    let ids = slots.groups();
    let member = Member { name: "manager-1".into(), grpc: "h:1".into(), ..Member::default() };
    let topology =
        Topology { version: 9, ..Topology::initial(ClusterId(7), slots, [(NodeId(3), member)].into()) };
    let mut parts = vec![BackupPart::Begin(BackupBegin {
        topology,
        taken_at: 1_000,
        release: "0.1.0".into(),
        secrets: vec![1, 2],
        ..BackupBegin::default()
    })];
    for (id, chunks) in ids.into_iter().zip(groups) {
        let group = BackupGroup {
            group: id.0,
            index: 40,
            stamp_ms: 900,
            calendar: None,
            chunks: chunks.len() as u64,
            file_pieces: 0,
        };
        parts.push(BackupPart::Group(group));
        parts.extend(chunks.iter().map(|chunk| BackupPart::Chunk(Bytes::from(*chunk))));
    }
    parts.push(BackupPart::End);
    parts
}

fn written(parts: &[BackupPart]) -> Vec<Bytes> {
    let mut encoder = BackupEncoder::default();
    parts.iter().map(|part| encoder.part(part.clone())).collect()
}

/// Returns the parts that could be read, and whether the backup is complete.
fn read<'a>(pieces: impl IntoIterator<Item = &'a [u8]>) -> (Vec<BackupPart>, Result<(), BadBackup>) {
    let (mut decoder, mut parts) = (BackupDecoder::default(), Vec::new());
    for piece in pieces {
        decoder.push(piece);
        loop {
            match decoder.next_part() {
                Ok(Some(part)) => parts.push(part),
                Ok(None) => break,
                Err(bad) => return (parts, Err(bad)),
            }
        }
    }
    (parts, decoder.finish())
}
