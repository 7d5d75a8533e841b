//! Writes `multipart/related` bodies (RFC 2387).

/// A body whose first part is its root.
#[derive(Debug)]
pub struct Multipart<'a> {
    boundary: &'a str,
    has_bare_ids: bool,
    is_brief: bool,
    body: Vec<u8>,
}

/// The bytes that a part adds to its content type and content, at most, with a boundary of 16 and an id of 12 bytes.
pub const PART_OVERHEAD: usize = 120;

impl<'a> Multipart<'a> {
    /// No part may contain `boundary`. `has_bare_ids`: Content-ID is written without its angle brackets. `is_brief`: the encoding and
    /// the charset are left out, which are the defaults of SIP (RFC 3261 section 7.4.1) and of XML.
    pub fn new(boundary: &'a str, has_bare_ids: bool, is_brief: bool) -> Multipart<'a> {
        Multipart { boundary, has_bare_ids, is_brief, body: Vec::new() }
    }

    /// Adds a part in UTF-8 whose content is the concatenation of `pieces`.
    pub fn add(&mut self, id: &str, content_type: &str, pieces: &[&[u8]]) {
        let (open, close) = if self.has_bare_ids { ("", "") } else { ("<", ">") };
        let encoding = if self.is_brief { "" } else { "\r\nContent-Transfer-Encoding: binary" };
        let charset = if self.is_brief { "" } else { ";charset=\"UTF-8\"" };
        let head = [
            ["--", self.boundary, encoding, "\r\nContent-Id: ", open, id],
            [close, "\r\nContent-Type: ", content_type, charset, "\r\n", "\r\n"],
        ];
        head.as_flattened().iter().for_each(|text| self.body.extend_from_slice(text.as_bytes()));
        pieces.iter().for_each(|piece| self.body.extend_from_slice(piece));
        self.body.extend_from_slice(b"\r\n");
    }

    /// Returns the value of Content-Type, and the body.
    pub fn finish(mut self, root_id: &str, root_type: &str) -> (String, Vec<u8>) {
        let boundary = self.boundary;
        self.body.extend_from_slice(["--", boundary, "--\r\n"].concat().as_bytes());
        // linphone crashes at a boundary in quotes.
        (
            format!("multipart/related;type=\"{root_type}\";start=\"<{root_id}>\";boundary={boundary}"),
            self.body,
        )
    }
}
