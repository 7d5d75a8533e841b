use std::assert_matches;

use placement::{ClusterHold, GroupId, SlotTable};
use proto::v1::BackupGroup;

use super::super::format::{BackupEncoder, BadBackup};
use super::*;
use crate::atomic_file::FileError;
use crate::membership::data_folder::IdentityError;
use crate::snapshots::format::check;

const NOW: u64 = 1_772_323_200_000;
const HOUR: u64 = 3_600_000;

#[test]
fn the_new_cluster_has_all_groups_above_their_earlier_positions_and_a_single_member() {
    let data = tempfile::tempdir().unwrap();
    fs::create_dir(data.path().join("lost+found")).unwrap();

    let founded = restored(data.path(), Some("manager-7"), &backup(1)).unwrap();

    let identity = fs::read_to_string(data.path().join("node")).unwrap();
    assert!(identity.contains("name manager-7\nincarnation 0\n"), "{identity}");
    assert!(identity.contains(&format!("cluster {}\n", founded.cluster)) && founded.cluster != ClusterId(7));
    let topology = copy::read(data.path()).unwrap().unwrap();
    assert_eq!(
        (topology.cluster, topology.level, topology.is_bootstrapped()),
        (founded.cluster, LEVEL, false)
    );
    assert_eq!(topology.members.values().map(|member| &member.name).collect::<Vec<_>>(), ["manager-7"]);
    for (group, chunk) in [(1, "1 in the new cluster"), (2, "2 in the new cluster")] {
        let path = path_of(&data.path().join("snapshots"), GroupId(group));
        let (snapshot, chunks) = check(File::open(&path).unwrap(), &path, GroupId(group)).unwrap();
        assert!(snapshot.index() > 4_000 + 5 * HOUR, "{}", snapshot.index());
        assert_eq!(chunks, [chunk]);
    }
}

#[test]
fn a_promoted_standby_keeps_the_level_and_a_restored_voter_begins_at_the_highest() {
    let member = |id, name: &str| (NodeId(id), Member { name: name.into(), level: 3, ..Member::default() });
    let members = [member(5, "standby"), member(6, "voter")].into();
    let mut lost = Topology::initial(ClusterId(7), SlotTable::round_robin(2), members);
    lost.standby.insert(NodeId(5));
    let backup = BackupBegin { topology: lost.clone(), ..BackupBegin::default() };

    let levels = ["standby", "voter"]
        .map(|name| initial(ClusterId(8), NodeId(9), name, first_level(&lost, name), &backup).level);

    assert_eq!(levels, [3, LEVEL]);
}

#[test]
fn the_founder_has_the_first_members_name_by_default() {
    let data = tempfile::tempdir().unwrap();

    assert_eq!(restored(data.path(), None, &backup(1)).unwrap().name, "manager-1");
    assert_matches!(
        restored(&data.path().join("new"), Some("a b"), &backup(1)),
        Err(NotRestored::BadName(_))
    );
}

#[test]
fn a_folder_with_any_file_is_refused_and_left_unchanged() {
    let data = tempfile::tempdir().unwrap();
    fs::write(data.path().join("node"), "of another node").unwrap();

    let refused = restored(data.path(), None, &backup(1)).unwrap_err().to_string();

    assert!(refused.contains("is not empty, it holds node"), "{refused}");
    assert_eq!(fs::read(data.path().join("node")).unwrap(), b"of another node");
}

#[test]
fn replaced_files_are_set_aside_only_after_a_complete_restore_and_their_record_stays_if_the_backup_has_none()
{
    let data = tempfile::tempdir().unwrap();
    fs::write(data.path().join("node"), "of another node").unwrap();
    fs::create_dir(data.path().join(HISTORY_FOLDER)).unwrap();
    let (whole, founder) = (backup(1), replacing(data.path()));

    restore(&whole[..whole.len() - 1], founder, carry_over, |_| {}).unwrap_err();
    assert_eq!(fs::read_dir(data.path()).unwrap().count(), 2);
    let founded = restore(&whole[..], founder, carry_over, |_| {}).unwrap();

    assert_eq!(fs::read(founded.set_aside.unwrap().join("node")).unwrap(), b"of another node");
    assert_eq!(data_folder::identity(data.path()).unwrap().unwrap().cluster, Some(founded.cluster));
    assert!(founded.has_history && !data.path().join(STAGING).exists());
}

#[test]
fn a_second_restore_of_the_same_backup_replaces_the_cluster_of_the_first() {
    let data = tempfile::tempdir().unwrap();
    let (whole, founder) = (backup(1), replacing(data.path()));

    let [first, second] = [(); 2].map(|()| restore(&whole[..], founder, carry_over, |_| {}).unwrap().cluster);

    assert!(second.succeeds(first));
}

#[test]
fn a_restore_that_is_repeated_after_an_interruption_replaces_the_cluster_of_the_earlier_files() {
    let data = tempfile::tempdir().unwrap();
    let (whole, founder) = (backup(1), replacing(data.path()));
    let first = restore(&whole[..], founder, carry_over, |_| {}).unwrap().cluster;
    restore(&whole[..], Founder { data: &data.path().join(STAGING), ..founder }, carry_over, |_| {}).unwrap();
    data_folder::quarantine(data.path()).unwrap();

    let repeated = restore(&whole[..], founder, carry_over, |_| {}).unwrap().cluster;

    assert!(repeated.succeeds(first));
}

#[test]
fn no_restore_removes_the_files_that_an_earlier_one_has_set_aside() {
    let data = tempfile::tempdir().unwrap();
    fs::write(data.path().join("node"), "the original").unwrap();
    let (whole, founder) = (backup(1), replacing(data.path()));

    for _ in 0..3 {
        restore(&whole[..], founder, carry_over, |_| {}).unwrap();
    }

    assert_eq!(fs::read(data.path().join("quarantine-1/node")).unwrap(), b"the original");
}

#[test]
fn a_replacement_that_was_interrupted_at_any_move_is_undone() {
    let earlier = ["node", "directory", "watermark", "snapshots", "log", HISTORY_FOLDER];
    for done in 1..earlier.len() + OURS.len() {
        let folder = tempfile::tempdir().unwrap();
        let [data, staging, quarantine] = ["", STAGING, "quarantine-1"].map(|name| folder.path().join(name));
        [&staging, &quarantine].iter().for_each(|folder| fs::create_dir(folder).unwrap());
        earlier.iter().for_each(|name| fs::write(data.join(name), "earlier").unwrap());
        OURS.iter().for_each(|name| fs::write(staging.join(name), "new").unwrap());
        let moves = earlier
            .map(|name| (&data, &quarantine, name))
            .into_iter()
            .chain(OURS.map(|name| (&staging, &data, name)));
        moves.take(done).for_each(|(from, to, name)| fs::rename(from.join(name), to.join(name)).unwrap());

        let start = data_folder::open(&data, "manager-1", NodeId(5));
        undo_replacement(&data).unwrap();

        assert_eq!(
            earlier.map(|name| fs::read_to_string(data.join(name)).unwrap()),
            ["earlier"; 6],
            "{done}"
        );
        assert!(!quarantine.exists() && matches!(start, Err(IdentityError::InterruptedRestore(_))));
    }
}

#[test]
fn a_folder_without_a_cluster_is_refused_and_left_unchanged() {
    let data = tempfile::tempdir().unwrap();
    data_folder::open(data.path(), "manager-1", NodeId(5)).unwrap();
    let founder = Founder {
        data: data.path(),
        replace: false,
        name: None,
        now: NOW,
        purpose: RestorePurpose::Recovery,
    };

    let refused = restore_folder(data.path(), founder, carry_over, |_| {});

    assert_matches!(refused, Err(NotRestored::NoCluster));
    assert_eq!(fs::read_dir(data.path()).unwrap().count(), 1);
}

#[test]
fn after_a_failed_restore_the_folder_is_empty() {
    let data = tempfile::tempdir().unwrap();
    let whole = backup(1);
    let mut damaged = whole.clone();
    let last = damaged.len() - 40;
    damaged[last] ^= 1;
    let refused = |backup: &[u8]| {
        let refused = restored(data.path(), None, backup).unwrap_err();
        assert_eq!(fs::read_dir(data.path()).unwrap().count(), 0, "{refused}");
        refused.to_string()
    };

    assert!(refused(&whole[..whole.len() - 1]).contains("ends too early"));
    assert!(refused(&damaged).contains("damaged"));
    assert!(refused(b"a letter to my aunt").contains("not a backup"));
    let newer = refused(&backup(LEVEL + 1));
    assert!(newer.contains("release 9.9.9") && newer.contains("a newer one"), "{newer}");
}

#[test]
fn a_backup_with_a_date_in_the_future_is_restored_with_a_warning() {
    let data = tempfile::tempdir().unwrap();
    let founder = Founder {
        data: data.path(),
        replace: false,
        name: None,
        now: NOW - 3 * HOUR,
        purpose: RestorePurpose::Recovery,
    };

    let founded = restore(&backup(1)[..], founder, carry_over, |_| {}).unwrap();

    assert_eq!(founded.backup.lacks, [DATED_AHEAD]);
}

#[test]
fn a_manager_does_not_start_from_an_interrupted_restore() {
    let data = tempfile::tempdir().unwrap();
    std::mem::forget(Unfinished::begin(data.path()).unwrap());

    let taken = crate::membership::data_folder::open(data.path(), "manager-1", NodeId(5));

    assert_matches!(taken, Err(IdentityError::File(FileError::Damaged { .. })));
}

#[test]
fn a_drill_is_unrelated_to_production_and_replaces_only_the_data_of_a_drill() {
    let spare = tempfile::tempdir().unwrap();
    let production = tempfile::tempdir().unwrap();
    let real = restored(production.path(), None, &backup(1)).unwrap().cluster;
    let drill = |data: &Path| {
        restore(
            &backup(1)[..],
            Founder { purpose: RestorePurpose::Drill, ..replacing(data) },
            carry_over,
            |_| {},
        )
    };

    let first = drill(spare.path()).unwrap().cluster;

    assert!(first.is_drill() && !first.is_related_to(real));
    assert!(drill(spare.path()).unwrap().cluster.succeeds(first));
    assert_matches!(drill(production.path()), Err(NotRestored::DrillOverProduction(_)));
    assert_eq!(copy::read(production.path()).unwrap().unwrap().cluster, real);
}

#[test]
fn a_restore_is_held_under_another_secret_than_its_mark_and_if_its_source_was_held() {
    let hold = |secrets: &[u64], is_held| {
        let topology = Topology { is_held, ..Topology::default() };
        let backup = BackupBegin { topology, secrets: secrets.into(), ..BackupBegin::default() };
        initial(ClusterId(8), NodeId(9), "a", LEVEL, &backup).started_with(&[1]).hold()
    };

    assert_eq!([hold(&[], false), hold(&[1], false)], [None; 2]);
    assert_eq!([hold(&[2], false), hold(&[], true)], [Some(ClusterHold::OtherSecret); 2]);
}

#[test]
fn a_check_refuses_what_a_restore_refuses() {
    let read = |backup: &[u8], unreadable| {
        let visit = |lost: LostGroup| if lost.id == GroupId(unreadable) { Err("nonsense") } else { Ok(()) };
        reading::read_backup(backup, visit, |_| {})
    };
    let whole = backup(1);

    assert_eq!(read(&whole, 0).unwrap().taken_at, NOW - HOUR);
    assert_matches!(read(&whole, 2), Err(NotRestored::State { group: GroupId(2), .. }));
    assert_matches!(read(&whole[..whole.len() - 1], 0), Err(NotRestored::Backup(BadBackup::Short)));
    assert_matches!(read(&backup(LEVEL + 1), 0), Err(NotRestored::Newer { .. }));
}

fn replacing(data: &Path) -> Founder<'_> {
    Founder { data, replace: true, name: None, now: NOW, purpose: RestorePurpose::Recovery }
}

fn restored(data: &Path, name: Option<&str>, backup: &[u8]) -> Result<Founded, NotRestored> {
    restore(
        backup,
        Founder { data, replace: false, name, now: NOW, purpose: RestorePurpose::Recovery },
        carry_over,
        |_| {},
    )
}

fn carry_over(lost: LostGroup, _: &GroupStart<'_>) -> Result<SnapshotChunks, !> {
    Ok(Box::new(
        lost.chunks.into_iter().map(|chunk| [&chunk, " in the new cluster".as_bytes()].concat().into()),
    ))
}

/// An hour old, of a cluster at this level with two groups.
fn backup(level: u32) -> Vec<u8> {
    let member = |id, name: &str| (NodeId(id), Member { name: name.into(), level, ..Member::default() });
    let members = [member(5, "manager-2"), member(6, "manager-1")].into();
    let topology =
        Topology { version: 9, ..Topology::initial(ClusterId(7), SlotTable::round_robin(2), members) };
    let mut encoder = BackupEncoder::default();
    let begin =
        BackupBegin { topology, taken_at: NOW - HOUR, release: "9.9.9".into(), ..BackupBegin::default() };
    let mut bytes = encoder.part(BackupPart::Begin(begin)).to_vec();
    for group in [1, 2] {
        let begin = BackupGroup {
            group,
            index: 4_000,
            stamp_ms: NOW - HOUR,
            calendar: None,
            chunks: 1,
            file_pieces: 0,
        };
        bytes.extend_from_slice(&encoder.part(BackupPart::Group(begin)));
        bytes.extend_from_slice(&encoder.part(BackupPart::Chunk(group.to_string().into())));
    }
    bytes.extend_from_slice(&encoder.part(BackupPart::End));
    bytes
}
