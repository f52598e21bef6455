//! What belongs to one call of a client, and to one client connection.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, Weak};

use http::{Extensions, HeaderMap, HeaderName, HeaderValue};
use mettle_client::Endpoint;
use tokio::sync::OwnedSemaphorePermit;

use super::budget::{Budget, Reservation};
use super::method::MethodKind;
use super::state::State;

/// The only headers of a caller that reach the cluster. Another could remove the token, as `Connection` does.
static FORWARDED: [HeaderName; 5] = [
    HeaderName::from_static("token"),
    HeaderName::from_static("authorization"),
    HeaderName::from_static("hasleader"),
    HeaderName::from_static("grpc-timeout"),
    HeaderName::from_static("client-api-version"),
];

/// Maximum unread bytes on a [`StreamConnection`].
const WINDOW_BYTES: u32 = 32 << 20;

/// One call of a client.
pub(super) struct Caller {
    pub(super) state: Arc<State>,
    pub(super) connection: Arc<Connection>,
    pub(super) headers: HeaderMap,
    pub(super) memory: Reservation,
}

impl Caller {
    pub(super) fn new(
        state: &Arc<State>,
        connection: Arc<Connection>,
        sent: &HeaderMap,
    ) -> Arc<Caller> {
        let value = |name: &HeaderName| sent.get(name).filter(|value| !value.is_empty()).cloned();
        let headers =
            FORWARDED.iter().filter_map(|name| Some((name.clone(), value(name)?))).collect();
        let memory = Reservation::new(state.budget.clone(), connection.share.clone());
        Arc::new(Caller { state: Arc::clone(state), connection, headers, memory })
    }

    /// Returns a caller without credentials, for the proxy's own checks.
    pub(super) fn anonymous(state: &Arc<State>) -> Arc<Caller> {
        let header = (HeaderName::from_static("hasleader"), HeaderValue::from_static("true"));
        Caller::new(state, Connection::new(state), &HeaderMap::from_iter([header]))
    }

    pub(super) fn of(request: &Extensions) -> Arc<Caller> {
        Arc::clone(request.get().expect("the outermost service adds the caller"))
    }

    pub(super) fn has_token(&self) -> bool {
        self.headers.contains_key("token") || self.headers.contains_key("authorization")
    }

    pub(super) fn needs_leader(&self) -> bool {
        self.headers.get("hasleader").is_some_and(|value| value == "true")
    }

    /// Returns the client's own connection to the member of `shared`. If there are too many, returns one that it shares
    /// only with other streams of this kind.
    pub(super) fn stream_connection(
        &self,
        shared: &Endpoint,
        kind: MethodKind,
    ) -> Arc<StreamConnection> {
        let usable = |last: &Weak<StreamConnection>| {
            last.upgrade().filter(|it| it.endpoint.is_same_member(shared))
        };
        let open = |last: &mut Weak<StreamConnection>, permit| {
            let new = Arc::new(StreamConnection {
                endpoint: shared.separate(WINDOW_BYTES),
                _permit: permit,
            });
            *last = Arc::downgrade(&new);
            new
        };
        let mut own = self.connection.streams.lock().expect("lock poisoned");
        if let Some(connection) = usable(&own) {
            return connection;
        }
        if let Ok(permit) = Arc::clone(&self.state.stream_connections).try_acquire_owned() {
            return open(&mut own, Some(permit));
        }
        let mut overflow = self.state.overflow_connections.lock().expect("lock poisoned");
        let last = overflow.entry(kind).or_default();
        usable(last).unwrap_or_else(|| open(last, None))
    }
}

/// One connection of a client.
pub(super) struct Connection {
    share: Budget,
    /// Counts the pieces of large responses, to show whether the client is reading.
    pub(super) pieces_sent: AtomicU64,
    streams: Mutex<Weak<StreamConnection>>,
}

impl Connection {
    pub(super) fn new(state: &State) -> Arc<Connection> {
        let share = state.budget.share();
        Arc::new(Connection { share, pieces_sent: AtomicU64::new(0), streams: Mutex::default() })
    }
}

/// A connection to a member for the streams of one client, which closes with the last of them. A slow reader can fill
/// its window, or make the member close it, without harming other clients.
pub(super) struct StreamConnection {
    pub(super) endpoint: Endpoint,
    _permit: Option<OwnedSemaphorePermit>,
}
