//! Finds `:authority` in an HPACK header block (RFC 7541), and overwrites the value if it is invalid.

/// HEADERS frame flags. If set, the payload starts with a pad length byte and five priority bytes, respectively.
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;

/// The index of `:authority` in HPACK's static table.
const AUTHORITY: usize = 1;

/// Prefixes of invalid authorities: the text, the length of its Huffman code in bits, and that code (RFC 7541,
/// appendix B).
///
/// etcdctl 3.4 sends URLs, or the bare path of a Unix socket. The etcd client 3.5.0 sends `#initially=[URL]`
/// (etcd-io/etcd#13192).
#[expect(clippy::unusual_byte_groupings, reason = "each group is the code of one character")]
const INVALID_PREFIXES: [(&[u8], u32, u64); 6] = [
    (b"http:/", 35, 0b100111_01001_01001_101011_1011100_011000),
    (b"https:/", 40, 0b100111_01001_01001_101011_01000_1011100_011000),
    (b"unix:/", 37, 0b101101_101010_00110_1111001_1011100_011000),
    (b"unixs:/", 42, 0b101101_101010_00110_1111001_01000_1011100_011000),
    (b"/", 6, 0b01_1000),
    (b"#", 12, 0b1111_1111_1010),
];

/// The filler character `X`, in ASCII and in Huffman code. Both take exactly one byte.
const X: (u8, u8) = (b'X', 0b1111_1100);

/// Overwrites the value of `:authority` in place if it is invalid. Returns whether it did.
///
/// `payload` and `flags` belong to a HEADERS frame. All lengths are preserved. A value that continues in the next frame
/// is left unchanged.
pub(super) fn rewrite_authority(flags: u8, payload: &mut [u8]) -> bool {
    let Some((is_huffman, value)) = authority(flags, payload) else { return false };
    let mut first = [0; 8];
    first.iter_mut().zip(&*value).for_each(|(first, byte)| *first = *byte);
    let first = u64::from_be_bytes(first);
    let is_wrong = INVALID_PREFIXES.iter().any(|(text, bits, code)| {
        if is_huffman { first >> (u64::BITS - bits) == *code } else { value.starts_with(text) }
    });
    if is_wrong {
        value.fill(if is_huffman { X.1 } else { X.0 });
    }
    is_wrong
}

/// Finds a literal `:authority` value. Returns whether it is Huffman-coded, and its bytes.
fn authority(flags: u8, payload: &mut [u8]) -> Option<(bool, &mut [u8])> {
    let padding = usize::from(flags & PADDED != 0);
    let priority = if flags & PRIORITY == 0 { 0 } else { 5 };
    let mut block = Block(payload.get_mut(padding + priority..)?);
    loop {
        // The first set bit gives the field's representation, and with it the width of the integer prefix.
        let bits = 7 - block.0.first()?.leading_zeros().min(3);
        let number = block.integer(bits)?;
        // An indexed field or a table size update: nothing follows the integer.
        if bits == 7 || bits == 5 {
            continue;
        }
        // Index 0 means that the name is a literal too.
        if number == 0 {
            block.string()?;
        }
        let value = block.string()?;
        if number == AUTHORITY {
            return Some(value);
        }
    }
}

/// The unparsed remainder of a header block.
struct Block<'a>(&'a mut [u8]);

impl<'a> Block<'a> {
    /// Consumes a string literal. Returns whether it is Huffman-coded, and its bytes.
    fn string(&mut self) -> Option<(bool, &'a mut [u8])> {
        let is_huffman = *self.0.first()? >= 0x80;
        let length = self.integer(7)?;
        Some((is_huffman, self.0.split_off_mut(..length)?))
    }

    /// Consumes an HPACK integer with a prefix of `bits` bits. Returns `None` if h2 would reject it as too long.
    fn integer(&mut self, bits: u32) -> Option<usize> {
        let most = (1 << bits) - 1;
        let mut value = usize::from(*self.0.split_off_first_mut()?) & most;
        if value < most {
            return Some(value);
        }
        for shift in [0, 7, 14, 21] {
            let byte = *self.0.split_off_first_mut()?;
            value += usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }
}
