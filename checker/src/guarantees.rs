//! The table of all guarantees that the checker verifies.

use crate::header::HEADER;
use crate::lease::LEASE;
use crate::rejection::REFUSAL;
use crate::session::SESSION;
use crate::verdict::{ASSUMPTIONS, Guarantee, LINEARIZABILITY, SERIALIZABLE};
use crate::watch::WATCH_GUARANTEES;

/// The guarantees other than those of watches, in report order.
const OF_OPERATIONS: [Guarantee; 7] = [
    Guarantee {
        name: ASSUMPTIONS,
        question: "record ids are unique, each process is sequential, responses match their request types, and at \
                   least one operation succeeded",
        needs_order: false,
        survives_inferred_start: true,
    },
    Guarantee {
        name: HEADER,
        question: "all responses carry the same cluster id, each member has one member id, a member's term never \
                   decreases, and no returned key is newer than the header revision",
        needs_order: false,
        survives_inferred_start: true,
    },
    Guarantee {
        name: REFUSAL,
        question: "invalid requests are rejected with etcd's error code and message, and every rejection is \
                   justified (`--max-txn-ops`, `--max-request-bytes`, `--believe`)",
        needs_order: false,
        survives_inferred_start: true,
    },
    Guarantee {
        name: LINEARIZABILITY,
        question: "one total order of all operations on the whole key space, consistent with real time, explains \
                   every field of every response; indeterminate writes are placed where responses and watch events \
                   prove they happened; compactions and definite errors are valid at some point during their call",
        needs_order: false,
        survives_inferred_start: false,
    },
    Guarantee {
        name: LEASE,
        question: "a lease is used only between its grant and its end; it does not expire before the returned TTL has \
                   elapsed since the last renewal (`--lease-tolerance-ms`); lease errors are justified and lease \
                   queries are accurate; an unrenewed lease expires during a long enough `quiesced` period; a \
                   successful renewal never returns a revision at which the lease was already revoked",
        needs_order: false,
        survives_inferred_start: false,
    },
    Guarantee {
        name: SERIALIZABLE,
        question: "a serializable read returns exactly the store's contents at the revision in its header",
        needs_order: true,
        survives_inferred_start: false,
    },
    Guarantee {
        name: SESSION,
        question: "a serializable read never returns an older revision than an earlier response on the same \
                   connection, that is, from the same incarnation of a member (`connection` must be recorded)",
        needs_order: false,
        survives_inferred_start: true,
    },
];

/// The total number of guarantees.
const COUNT: usize = OF_OPERATIONS.len() + WATCH_GUARANTEES.len();

/// All guarantees, with the watch guarantees last.
pub const GUARANTEES: [Guarantee; COUNT] = {
    let mut all = [OF_OPERATIONS[0]; COUNT];
    let mut place = 0;
    while place < COUNT {
        all[place] = if place < OF_OPERATIONS.len() {
            OF_OPERATIONS[place]
        } else {
            WATCH_GUARANTEES[place - OF_OPERATIONS.len()].guarantee
        };
        place += 1;
    }
    all
};

/// The names of all checks that can appear in a verdict.
pub const CHECKERS: [&str; COUNT] = {
    let mut names = [""; COUNT];
    let mut place = 0;
    while place < COUNT {
        names[place] = GUARANTEES[place].name;
        place += 1;
    }
    names
};

/// Returns the guarantee with the given name.
pub(crate) fn named(name: &str) -> &'static Guarantee {
    let found = GUARANTEES.iter().find(|guarantee| guarantee.name == name);
    found.expect("every check is listed in GUARANTEES")
}
