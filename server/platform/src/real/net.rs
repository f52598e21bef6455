//! TCP (with `TCP_NODELAY`) and Unix domain sockets on tokio, with optional TLS.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::RwLock;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

use super::tls::{Lazy, Tls, TlsEndpoint, with_remedy};
use crate::{BoxFuture, Listener, Net, Stream, TlsSession};

/// The idle time before the first TCP keepalive probe, and the interval between probes.
///
/// # Source
/// The default of Go's `net.KeepAliveConfig`, which etcd uses.
const KEEPALIVE: Duration = Duration::from_secs(15);

/// The production network, backed by the operating system's sockets.
pub(super) struct RealNet {
    tls: Tls,
    /// Host names and Unix sockets are represented by placeholder addresses. Maps each to its `HOST:PORT` or URL.
    names: RwLock<BTreeMap<SocketAddr, String>>,
}

impl RealNet {
    pub(super) fn new(tls: Tls) -> RealNet {
        RealNet { tls, names: RwLock::default() }
    }

    fn name(&self, addr: SocketAddr) -> Option<String> {
        self.names.read().expect("lock poisoned").get(&addr).cloned()
    }
}

impl Net for RealNet {
    fn listen(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let name = self.name(addr);
            let file = name.as_deref().and_then(socket_file);
            let place = file.map_or_else(|| addr.to_string(), |file| file.display().to_string());
            let socket = match file {
                Some(path) => SocketFile::bind(path, addr).await.map(Socket::File),
                None => TcpListener::bind(addr).await.map(Socket::Tcp),
            };
            let socket = socket.map_err(|error| {
                io::Error::new(error.kind(), format!("cannot listen on {place}: {error}"))
            })?;
            Ok(Box::new(RealListener { socket, entrance: self.tls.entrance(addr), session: None })
                as Box<dyn Listener>)
        })
    }

    fn secure(&self, addr: SocketAddr, host: &str) {
        self.tls.expect(addr, host);
    }

    fn plain(&self, addr: SocketAddr) {
        self.tls.expect_plain(addr);
    }

    fn is_secure(&self, addr: SocketAddr) -> bool {
        self.tls.connector(addr).is_some()
    }

    fn named(&self, addr: SocketAddr, place: &str) {
        self.names.write().expect("lock poisoned").insert(addr, place.to_owned());
    }

    fn place_of(&self, addr: SocketAddr) -> String {
        self.name(addr).unwrap_or_else(|| addr.to_string())
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let proof = self.tls.connector(addr).transpose().map_err(io::Error::other)?;
            let name = self.name(addr);
            let file = name.as_deref().and_then(socket_file);
            let stream: Box<dyn Stream> = if let Some(path) = file {
                Box::new(UnixStream::connect(path).await?)
            } else {
                let stream = match name {
                    Some(name) => TcpStream::connect(name).await?,
                    None => TcpStream::connect(addr).await?,
                };
                prepare(&stream)?;
                Box::new(stream)
            };
            Ok(match proof {
                None => stream,
                Some((name, tls)) => {
                    let explain =
                        |error: io::Error| io::Error::new(error.kind(), with_remedy(&error));
                    let stream = tls.connect(name, stream).await.map_err(explain)?;
                    let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
                    super::tls::revocable::guard(stream, &chain, self.tls.revoked_peers.clone())?
                }
            })
        })
    }
}

/// Disables Nagle's algorithm, and enables TCP keepalive so that a dead host is detected on an idle connection.
fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, KEEPALIVE)?;
    Ok(sockopt::set_tcp_keepintvl(stream, KEEPALIVE)?)
}

/// Returns the path in a `unix://PATH` or `unixs://PATH` URL.
fn socket_file(name: &str) -> Option<&Path> {
    let path = name.strip_prefix("unix://").or_else(|| name.strip_prefix("unixs://"));
    path.map(Path::new)
}

struct RealListener {
    socket: Socket,
    /// The TLS acceptor; `None` on a plaintext listener.
    entrance: Option<TlsEndpoint>,
    session: Option<TlsSession>,
}

enum Socket {
    Tcp(TcpListener),
    File(SocketFile),
}

/// A Unix domain socket listener. The socket file is removed on drop.
struct SocketFile {
    listener: UnixListener,
    path: PathBuf,
    placeholder: SocketAddr,
}

impl SocketFile {
    /// Binds to `path`, replacing a stale socket file. Fails with `AddrInUse` if a process still listens there.
    async fn bind(path: &Path, placeholder: SocketAddr) -> io::Result<SocketFile> {
        if UnixStream::connect(path).await.is_ok() {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let _ = std::fs::remove_file(path);
        Ok(SocketFile { listener: UnixListener::bind(path)?, path: path.to_owned(), placeholder })
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}

impl Listener for RealListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, SocketAddr)>> {
        Box::pin(async move {
            let entrance = self.entrance.clone().map(|entrance| (entrance, TlsSession::default()));
            self.session = entrance.as_ref().map(|(_, session)| session.clone());
            match &self.socket {
                Socket::Tcp(listener) => {
                    let (stream, addr) = listener.accept().await?;
                    prepare(&stream)?;
                    let Some((entrance, session)) = entrance else {
                        return Ok((Box::new(stream) as _, addr));
                    };
                    let opened = async move {
                        if entrance.is_allowed_plaintext(&stream).await? {
                            return Ok(Box::new(stream) as Box<dyn Stream>);
                        }
                        entrance.handshake(stream, addr, session).await
                    };
                    Ok((Box::new(Lazy::Handshake(Box::pin(opened))) as _, addr))
                }
                Socket::File(file) => {
                    let (stream, _) = file.listener.accept().await?;
                    let Some((entrance, session)) = entrance else {
                        return Ok((Box::new(stream) as _, file.placeholder));
                    };
                    let opened = Box::pin(entrance.without_addresses().handshake(
                        stream,
                        file.placeholder,
                        session,
                    ));
                    Ok((Box::new(Lazy::Handshake(opened)) as _, file.placeholder))
                }
            }
        })
    }

    fn take_session(&mut self) -> Option<TlsSession> {
        self.session.take()
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        match &self.socket {
            Socket::Tcp(listener) => listener.local_addr(),
            Socket::File(file) => Ok(file.placeholder),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use crate::real::platform;

    #[tokio::test]
    async fn only_a_stale_socket_file_is_replaced() {
        let scratch = tempfile::tempdir().unwrap();
        let dir = scratch.path().join("dir");
        let net = platform(&dir).unwrap().net;
        let (placeholder, path) = ("[100::8]:1".parse().unwrap(), dir.join("s"));
        net.named(placeholder, &format!("unix://{}", path.display()));
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
        let mut listener = net.listen(placeholder).await.unwrap();
        assert!(
            net.listen(placeholder).await.is_err(),
            "a socket that is in use must not be replaced"
        );
        listener.accept().await.unwrap();
        let mut sent = net.connect(placeholder).await.unwrap();
        let (mut came, from) = listener.accept().await.unwrap();
        sent.write_all(b"hello").await.unwrap();
        let mut heard = [0; 5];
        came.read_exact(&mut heard).await.unwrap();
        assert_eq!((&heard, from), (b"hello", placeholder));
        drop(listener);
        assert!(!path.exists());
    }

    #[tokio::test]
    async fn a_name_is_resolved_on_each_connect() {
        let scratch = tempfile::tempdir().unwrap();
        let dir = scratch.path().join("dir");
        let net = platform(&dir).unwrap().net;
        let listener = net.listen(([127, 0, 0, 1], 0).into()).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let placeholder = "[100::7]:2380".parse().unwrap();
        for (name, is_reached) in [("nobody.invalid", false), ("localhost", true)] {
            net.named(placeholder, &format!("{name}:{port}"));
            assert_eq!(net.connect(placeholder).await.is_ok(), is_reached, "{name}");
            assert_eq!(net.place_of(placeholder), format!("{name}:{port}"));
        }
    }
}
