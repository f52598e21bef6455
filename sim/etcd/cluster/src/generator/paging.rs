//! Generates paginated lists. All later pages are read at the revision returned with the first page.

use mettle_checker::history::{Blob, RangeRequest, Request, Response};

use super::{Draw, KeyNames, Span, build, spread};

/// Maximum number of keys per page.
const MAX_PAGE_KEYS: u64 = 500;

impl Draw<'_> {
    /// Generates the first page request for a list of all keys, or of all keys with the workload's prefix.
    pub(super) fn first_page(&mut self) -> RangeRequest {
        let span = if self.percent(50) { Span::everything() } else { KeyNames::prefix() };
        let most = MAX_PAGE_KEYS.min(u64::from(self.keys.count));
        let limit = spread(&mut self.stream, 1, most) as i64;
        RangeRequest { limit, ..build::range(span) }
    }
}

/// Returns the request for the page after `answer`, or `None` if that was the last page.
pub(crate) fn next_page(page: &Request, answer: &Response) -> Option<RangeRequest> {
    let (Request::Range(page), Response::Range(answer)) = (page, answer) else { return None };
    let last = answer.kvs.last().filter(|_| answer.more)?;
    let revision =
        if page.revision > 0 { page.revision } else { answer.header.map_or(0, |h| h.revision) };
    let key = Blob::from(&[&last.key[..], &[0]].concat()[..]);
    Some(RangeRequest { key, revision, ..page.clone() })
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{Header, KeyValue, RangeResponse};

    use super::*;

    fn answer(revision: i64, more: bool, keys: &[&str]) -> Response {
        let kv = |key: &&str| KeyValue { key: Blob::from(*key), ..KeyValue::default() };
        Response::Range(RangeResponse {
            header: Some(Header { revision, ..Header::default() }),
            kvs: keys.iter().map(kv).collect(),
            more,
            count: 9,
        })
    }

    #[test]
    fn pages_follow_each_other_at_the_revision_of_the_first() {
        let first = RangeRequest { limit: 2, ..build::range(KeyNames::prefix()) };
        let second = next_page(&Request::Range(first.clone()), &answer(7, true, &["k1", "k2"]));
        let second = second.unwrap();
        assert_eq!((&second.key[..], second.revision, second.limit), (&b"k2\0"[..], 7, 2));
        assert_eq!(second.range_end, first.range_end);
        let page = Request::Range(second);
        let third = next_page(&page, &answer(9, true, &["k3", "k4"])).unwrap();
        assert_eq!(third.revision, 7, "later pages must keep the first page's revision");
        assert_eq!(next_page(&page, &answer(9, false, &["k3"])), None);
    }
}
