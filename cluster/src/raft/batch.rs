//! Batches of writes as bytes: in the log's segments, and in the journal of level 1.
//!
//! Each has a checksum and the generation of its file, so that remains of an earlier file are not read as newer batches. The last
//! batch before a crash may be incomplete; it was never acknowledged. One that was damaged later is detected by the watermark.

use super::disk::{KEY_LENGTH, Key, Write};

/// Checksum, length of the content, generation.
const HEAD: usize = 4 + 4 + 8;
/// What precedes a value: kind, key, length.
const VALUE_HEAD: usize = 1 + KEY_LENGTH + 4;
const PUT: u8 = b'p';
const REMOVE: u8 = b'r';

/// Writes the batch into `record`, whose memory is reused.
pub fn encode(batch: &[Write], generation: u64, record: &mut Vec<u8>) {
    record.clear();
    record.extend_from_slice(&[0; HEAD]);
    for write in batch {
        match write {
            Write::Put(key, value) => {
                record.push(PUT);
                record.extend_from_slice(&key.0);
                record.extend_from_slice(&(value.len() as u32).to_le_bytes());
                record.extend_from_slice(value);
            }
            Write::Remove(key) => {
                record.push(REMOVE);
                record.extend_from_slice(&key.0);
            }
        }
    }
    let length = (record.len() - HEAD) as u32;
    record[4..8].copy_from_slice(&length.to_le_bytes());
    record[8..HEAD].copy_from_slice(&generation.to_le_bytes());
    let checksum = crc32fast::hash(&record[4..]);
    record[..4].copy_from_slice(&checksum.to_le_bytes());
}

/// Returns the batches from the beginning, up to the first one that is incomplete or of another generation. Without a given
/// generation it is that of the first batch.
pub fn decode_all(mut bytes: &[u8], mut wanted: Option<u64>) -> Vec<Vec<Write>> {
    let mut batches = Vec::new();
    while let Some((generation, content, rest)) = decode(bytes) {
        if *wanted.get_or_insert(generation) != generation {
            break;
        }
        let Some(batch) = batch(content) else { break };
        batches.push(batch);
        bytes = rest;
    }
    batches
}

/// Returns the size of the encoded batch.
pub fn encoded_size(batch: &[Write]) -> usize {
    HEAD + batch.iter().map(write_size).sum::<usize>()
}

/// Returns the values of a batch that was encoded at this offset: their keys, offsets and lengths; without a length the key is
/// removed.
pub fn places(batch: &[Write], offset: u64) -> impl Iterator<Item = (Key, u64, Option<u32>)> {
    batch.iter().scan(offset + HEAD as u64, |at, write| {
        let begins = *at;
        *at += write_size(write) as u64;
        Some(match write {
            Write::Put(key, value) => (*key, begins + VALUE_HEAD as u64, Some(value.len() as u32)),
            Write::Remove(key) => (*key, begins, None),
        })
    })
}

fn write_size(write: &Write) -> usize {
    match write {
        Write::Put(_, value) => VALUE_HEAD + value.len(),
        Write::Remove(_) => 1 + KEY_LENGTH,
    }
}

/// Returns the generation and content of the first record, and the bytes after it.
fn decode(bytes: &[u8]) -> Option<(u64, &[u8], &[u8])> {
    let (checksum, sealed) = bytes.split_first_chunk::<4>()?;
    let (length, rest) = sealed.split_first_chunk::<4>()?;
    let (generation, rest) = rest.split_first_chunk::<8>()?;
    let (content, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    let is_whole = crc32fast::hash(&sealed[..4 + 8 + content.len()]) == u32::from_le_bytes(*checksum);
    is_whole.then_some((u64::from_le_bytes(*generation), content, rest))
}

fn batch(mut content: &[u8]) -> Option<Vec<Write>> {
    let mut batch = Vec::new();
    while let Some((kind, rest)) = content.split_first() {
        let (key, rest) = rest.split_first_chunk::<KEY_LENGTH>()?;
        let key = Key(*key);
        match *kind {
            PUT => {
                let (length, rest) = rest.split_first_chunk::<4>()?;
                let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
                batch.push(Write::Put(key, value.to_vec()));
                content = rest;
            }
            REMOVE => {
                batch.push(Write::Remove(key));
                content = rest;
            }
            _ => return None,
        }
    }
    Some(batch)
}

#[cfg(test)]
mod tests {
    use placement::GroupId;

    use super::*;

    fn put(index: u64, value: &[u8]) -> Write {
        Write::Put(Key::entry(GroupId(1), index), value.to_vec())
    }

    fn encoded(batches: &[Vec<Write>], generation: u64) -> Vec<u8> {
        let mut record = Vec::new();
        let encode = |batch: &Vec<Write>| {
            encode(batch, generation, &mut record);
            record.clone()
        };
        batches.iter().flat_map(encode).collect()
    }

    #[test]
    fn encoded_batches_are_returned_in_order() {
        let remove = Write::Remove(Key::entry(GroupId(1), 1));
        let batches = [vec![put(1, b"one"), put(2, b"")], vec![], vec![remove, put(1, &[7; 70_000])]];

        let bytes = encoded(&batches, 3);
        assert_eq!(decode_all(&bytes, Some(3)), batches);
        assert!(decode_all(&bytes, Some(4)).is_empty());
        assert_eq!(bytes.len(), batches.iter().map(|batch| encoded_size(batch)).sum::<usize>());
    }

    #[test]
    fn remains_of_an_earlier_generation_are_ignored() {
        let bytes = [encoded(&[vec![put(1, b"new")]], 8), encoded(&[vec![put(2, b"old")]], 7)].concat();

        assert_eq!(decode_all(&bytes, None), [[put(1, b"new")]]);
    }

    #[test]
    fn an_incomplete_or_changed_batch_ends_the_file_before_it() {
        let whole = encoded(&[vec![put(1, b"whole")]], 1);
        let bytes = [whole.clone(), encoded(&[vec![put(2, b"torn")]], 1)].concat();

        for length in whole.len()..bytes.len() {
            assert_eq!(decode_all(&bytes[..length], None), [[put(1, b"whole")]], "{length}");
        }
        for at in whole.len()..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert_eq!(decode_all(&changed, None), [[put(1, b"whole")]], "{at}");
        }
    }
}
