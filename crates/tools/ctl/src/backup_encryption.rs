//! Encrypts backups for public keys and decrypts them, in the format of the `age` program with X25519 keys.
//!
//! No error repeats a key, because a private key may stand where a public key is expected.

#![expect(
    deprecated,
    reason = "`age` prefers its post-quantum keys, but the released commands take X25519 keys"
)]

use std::io::{self, BufReader, BufWriter, Cursor, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use age::stream::StreamWriter;
use age::x25519::{Identity, Recipient};
use age::{DecryptError, Decryptor, Encryptor};

const MAGIC: &[u8] = b"age-encryption.org/";
const ARMOUR: &[u8] = b"-----BEGIN AGE";
const MAX_KEY_FILE_BYTES: u64 = 1 << 20;
const PUBLIC_KEY: &str =
    "public X25519 key: use the `age1...` that `age-keygen -y` prints, or pipe the backup through `age`";
const PRIVATE_KEY: &str =
    "private X25519 key: name the file that `age-keygen` wrote, or pipe the backup through `age --decrypt`";
const DAMAGED: &str = "its encrypted data is damaged or ends too early: use another backup";

/// The public keys of a backup; none for a backup that is not encrypted.
pub(crate) struct Recipients(Vec<Recipient>);

pub(crate) enum BackupWriter<W: Write> {
    Plain(W),
    Encrypted(StreamWriter<BufWriter<W>>),
}

/// Gives the errors of decryption a remedy.
struct Decrypted<R>(R);

impl Recipients {
    pub fn read(keys: &[String], files: &[PathBuf]) -> Result<Recipients, String> {
        let mut recipients: Vec<Recipient> = Vec::new();
        for (number, key) in (1..).zip(keys) {
            for key in key.split(',') {
                recipients.push(
                    parse_key(key, PUBLIC_KEY)
                        .map_err(|reason| format!("--recipient number {number} {reason}"))?,
                );
            }
        }
        for file in files {
            recipients.append(&mut read_keys(file, PUBLIC_KEY)?);
        }
        Ok(Recipients(recipients))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn writer<W: Write>(&self, output: W) -> io::Result<BackupWriter<W>> {
        if self.is_empty() {
            return Ok(BackupWriter::Plain(output));
        }
        let recipients = self.0.iter().map(|recipient| recipient as &dyn age::Recipient);
        let encryptor =
            Encryptor::with_recipients(recipients).map_err(|error| io::Error::other(format!("{error:?}")))?;
        // The header only fills the buffer, because `age` turns an error in writing it into its debug form.
        encryptor.wrap_output(BufWriter::new(output)).map(BackupWriter::Encrypted)
    }
}

impl<W: Write> BackupWriter<W> {
    pub fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            BackupWriter::Plain(output) => output.write_all(bytes),
            BackupWriter::Encrypted(output) => output.write_all(bytes),
        }
    }

    /// Writes the last chunk, without which decryption fails.
    pub fn finish(self) -> io::Result<()> {
        match self {
            BackupWriter::Plain(mut output) => output.flush(),
            BackupWriter::Encrypted(output) => output.finish()?.flush(),
        }
    }
}

/// Returns the plain bytes of a backup. Reads the files of private keys only if the backup is encrypted.
pub fn decrypt(mut backup: impl Read + 'static, identity_files: &[PathBuf]) -> Result<Box<dyn Read>, String> {
    let mut first = Vec::new();
    backup.by_ref().take(MAGIC.len() as u64).read_to_end(&mut first).map_err(|error| error.to_string())?;
    if first.is_empty() {
        return Err("it is empty: check the command that wrote it, or use another backup".to_owned());
    }
    if first.starts_with(ARMOUR) {
        return Err("it is encrypted as text (`age --armor`): pipe it through `age --decrypt`".to_owned());
    }
    let is_encrypted = first == MAGIC;
    let backup = Cursor::new(first).chain(backup);
    if !is_encrypted {
        if !identity_files.is_empty() {
            eprintln!(
                "vedette: the input does not begin like an encrypted backup, so --identity is not used"
            );
        }
        return Ok(Box::new(backup));
    }
    let decryptor = Decryptor::new_buffered(BufReader::new(backup)).map_err(reason)?;
    if decryptor.is_scrypt() {
        return Err("it is encrypted with a passphrase: pipe it through `age --decrypt`".to_owned());
    }
    if identity_files.is_empty() {
        return Err("it is encrypted: name the file of a private key with --identity".to_owned());
    }
    let mut identities: Vec<Identity> = Vec::new();
    for file in identity_files {
        identities.append(&mut read_keys(file, PRIVATE_KEY)?);
    }
    let plain = decryptor
        .decrypt(identities.iter().map(|identity| identity as &dyn age::Identity))
        .map_err(reason)?;
    Ok(Box::new(Decrypted(plain)))
}

fn reason(error: DecryptError) -> String {
    match error {
        DecryptError::NoMatchingKeys => {
            "it is encrypted for other keys: name the private key of one of its recipients with --identity"
                .to_owned()
        }
        DecryptError::Io(error) => with_remedy(error).to_string(),
        _ => DAMAGED.to_owned(),
    }
}

fn with_remedy(error: io::Error) -> io::Error {
    match error.kind() {
        ErrorKind::InvalidData | ErrorKind::UnexpectedEof => io::Error::other(DAMAGED),
        _ => error,
    }
}

impl<R: Read> Read for Decrypted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(with_remedy)
    }
}

/// Reads one key from each line. A file without keys is refused, because it would turn encryption off unnoticed.
fn read_keys<K: FromStr>(file: &Path, expected: &str) -> Result<Vec<K>, String> {
    let name = file.display().to_string();
    if name.contains("AGE-SECRET-KEY-") {
        return Err("a private key stands in place of a file name: name the file of the key".to_owned());
    }
    if name == "-" {
        return Err("keys are not read from `-`: name their file, or /dev/stdin".to_owned());
    }
    let mut bytes = Vec::new();
    let read =
        std::fs::File::open(file).and_then(|file| file.take(MAX_KEY_FILE_BYTES).read_to_end(&mut bytes));
    read.map_err(|error| format!("cannot read {name}: {error}"))?;
    let text =
        settings::decode(&bytes).map_err(|_| format!("{name} is no text, and has no {expected}"))?.text;
    let mut keys = Vec::new();
    for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim)) {
        if !line.is_empty() && !line.starts_with('#') {
            keys.push(
                parse_key(line, expected).map_err(|reason| format!("line {number} of {name} {reason}"))?,
            );
        }
    }
    if keys.is_empty() {
        return Err(format!("{name} has no {expected}"));
    }
    Ok(keys)
}

/// Accepts the line that `age-keygen` prints, and a comment after the key.
fn parse_key<K: FromStr>(text: &str, expected: &str) -> Result<K, String> {
    let key = text.split('#').next().unwrap_or_default().trim();
    let key = key.trim_prefix("Public key:").trim();
    key.parse::<K>().map_err(|_| {
        if expected == PUBLIC_KEY && key.starts_with("AGE-SECRET-KEY-") {
            format!("is a PRIVATE key, and no {expected}")
        } else if Path::new(key).is_file() {
            "is the name of a file, and no key: --recipients-file and --identity take files".to_owned()
        } else {
            format!("is no {expected}")
        }
    })
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use tempfile::NamedTempFile;

    use super::*;

    /// A key pair for these tests only.
    const PUBLIC: &str = "age14l23nejgtfk6t78e4r83qdgp3m0q9ytlkqdggz9gd6un36vn3q9s36l7j3";
    const PRIVATE: &str = "AGE-SECRET-KEY-1MKZESRDP4MCF5T5XD6EFS0XE77VD6YNM2VKUA200TJMTSZ8C5LTS8LW20D";
    /// `printf 'a backup' | age -r PUBLIC | base64`
    const OF_THE_PROGRAM: &str = "\
        YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBaQ2JiTFV5cjNoVzF0ZURZNHZLVU5wQ0liSDM2WnZscy9nRVNMTVp1WTA4\
        CmYrRUdYSDdNR0ZUN05zS3JsTnlMR1VjOStndTZJZTJERUhxRkhhUmU3SUEKLS0tIFZwWjFoVXk1T0laWVdTWEo0T3NTRFYvT01W\
        QzFtUVUvdFVHOEJIQktFam8K3J/wiPUsTvdcHuee+DcgFkCggpr5eAE7mVyW3t40LsIgjYfWC8gCOQ==";

    #[test]
    fn a_file_of_the_age_program_and_a_plain_file_are_read() {
        assert_eq!(opened(&STANDARD.decode(OF_THE_PROGRAM).unwrap()).unwrap(), b"a backup");
        assert_eq!(opened(&written(&[], b"a backup")).unwrap(), b"a backup");
    }

    #[test]
    fn only_a_recipient_opens_a_backup() {
        let other = Identity::generate().to_public().to_string();

        let for_both = written(&[other.clone(), PUBLIC.to_owned()], b"a backup");

        assert_eq!(opened(&for_both).unwrap(), b"a backup");
        assert!(decrypt(Cursor::new(for_both), &[]).is_err_and(|reason| reason.contains("--identity")));
        assert!(opened(&written(&[other], b"a backup")).unwrap_err().contains("for other keys"));
    }

    #[test]
    fn a_cut_or_changed_file_is_refused() {
        let whole = written(&[PUBLIC.to_owned()], &[7; 65_537]);
        let mut changed = whole.clone();
        changed[1_000] ^= 1;

        // The last chunk has 17 bytes.
        for damaged in [&whole[..40], &whole[..whole.len() - 17], &whole[..whole.len() - 1], &changed] {
            assert_eq!(opened(damaged).unwrap_err(), DAMAGED);
        }
    }

    #[test]
    fn an_empty_or_private_recipient_is_refused_and_not_repeated() {
        for text in ["", "# to do", PRIVATE] {
            let file = file_with(text);

            for result in
                [Recipients::read(&[text.to_owned()], &[]), Recipients::read(&[], &[file.path().into()])]
            {
                assert!(
                    result.is_err_and(|reason| reason.contains("no public") && !reason.contains(PRIVATE))
                );
            }
        }
    }

    #[test]
    fn keys_are_read_as_people_paste_and_save_them() {
        let file = NamedTempFile::new().unwrap();
        let text = format!("\u{feff}{PUBLIC} # anna\r\n");
        std::fs::write(&file, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>()).unwrap();

        let read = Recipients::read(&[format!("Public key: {PUBLIC}, {PUBLIC}")], &[file.path().into()]);

        assert_eq!(read.unwrap().0.len(), 3);
    }

    fn written(keys: &[String], plain: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut writer = Recipients::read(keys, &[]).unwrap().writer(&mut bytes).unwrap();
        writer.write_all(plain).unwrap();
        writer.finish().unwrap();
        bytes
    }

    fn opened(backup: &[u8]) -> Result<Vec<u8>, String> {
        let identity = file_with(&format!("\u{feff}# public key: {PUBLIC}\r\n\r\n{PRIVATE} \r\n"));
        let mut reader = decrypt(Cursor::new(backup.to_vec()), &[identity.path().into()])?;
        let mut plain = Vec::new();
        reader.read_to_end(&mut plain).map_err(|error| error.to_string())?;
        Ok(plain)
    }

    fn file_with(text: &str) -> NamedTempFile {
        let file = NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        file
    }
}
