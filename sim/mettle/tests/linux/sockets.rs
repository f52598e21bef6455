//! Sockets on one host. Every packet goes to a loopback port that the snippet holds.

use std::io::{self, IoSlice, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::ptr::null_mut;
use std::time::Duration;

use socket2::{Domain, SockRef, Socket, Type};

use crate::driver::{checked, snippets};
use crate::world::{scaled_ms, sleep_ms};

pub(crate) fn code<T>(result: io::Result<T>) -> Result<T, i32> {
    result.map_err(|error| error.raw_os_error().unwrap())
}

pub(crate) fn tcp() -> Socket {
    Socket::new(Domain::IPV4, Type::STREAM, None).unwrap()
}

fn bound() -> io::Result<Socket> {
    let socket = tcp();
    socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).and(Ok(socket))
}

pub(crate) fn connection() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let client = TcpStream::connect(listener.local_addr()?)?;
    listener.accept().map(|(server, _)| (client, server))
}

pub(crate) fn events(fd: &impl AsRawFd) -> i16 {
    let mut entry = libc::pollfd {
        fd: fd.as_raw_fd(),
        events: libc::POLLIN | libc::POLLOUT | libc::POLLRDHUP,
        revents: 0,
    };
    // SAFETY: there is one entry.
    unsafe { libc::poll(&raw mut entry, 1, 0) };
    entry.revents
}

pub(crate) fn available(fd: &impl AsRawFd) -> Result<i32, i32> {
    let mut len = 0;
    // SAFETY: the request stores an integer.
    checked(unsafe { libc::ioctl(fd.as_raw_fd(), libc::FIONREAD, &raw mut len) }).and(Ok(len))
}

pub(crate) fn receive(fd: &impl AsRawFd, len: usize, flags: i32) -> Result<Vec<u8>, i32> {
    let mut bytes = vec![0; len];
    // SAFETY: the buffer has this length.
    let len =
        checked(unsafe { libc::recv(fd.as_raw_fd(), bytes.as_mut_ptr().cast(), len, flags) })?;
    bytes.resize(len as usize, 0);
    Ok(bytes)
}

snippets! { streams:
    unconnected |_| {
        let socket = tcp();
        (events(&socket), receive(&socket, 1, 0), code(socket.send(b"x")), code(socket.accept()).err(), socket.local_addr()?.as_socket())
    }
    refused |_| {
        let (deaf, socket) = (bound()?, tcp());
        let connect = || code(socket.connect(&deaf.local_addr().unwrap()));
        let blocking = (connect(), events(&socket));
        socket.set_nonblocking(true)?;
        (blocking, connect(), sleep_ms(20), events(&socket), socket.take_error()?, socket.take_error()?, connect())
    }
    repeated_connect |_| {
        let (listener, socket) = (bound()?, tcp());
        listener.listen(1)?;
        socket.set_nonblocking(true)?;
        let results = [(); 3].map(|()| (code(socket.connect(&listener.local_addr().unwrap())), sleep_ms(10)));
        (results, events(&listener), listener.accept()?.1 == socket.local_addr()?, socket.peer_addr()? == listener.local_addr()?)
    }
    full_backlog |_| {
        let listener = bound()?;
        listener.listen(1)?;
        [(); 3].map(|()| tcp().connect_timeout(&listener.local_addr().unwrap(), scaled_ms(50)).is_ok())
    }
    shutdown_ends_accept |_| {
        let listener = bound()?;
        listener.listen(1)?;
        std::thread::scope(|scope| {
            scope.spawn(|| (sleep_ms(10), listener.shutdown(Shutdown::Read)));
            code(listener.accept()).err()
        })
    }
    whole_transfers |_| {
        let ((client, server), sent) = (connection()?, b"abcde".repeat(1 << 20));
        [(client.into(), server.into()), Socket::pair(Domain::UNIX, Type::STREAM, None)?].map(|(from, to)| {
            std::thread::scope(|scope| {
                let reader = scope.spawn(|| receive(&to, sent.len(), libc::MSG_WAITALL).unwrap() == sent);
                (code(from.send_vectored(&[&sent[..7], &[], &sent[7..300_001], &sent[300_001..]].map(IoSlice::new))), reader.join().unwrap())
            })
        })
    }
    timeouts_return_the_count |_| {
        let (mut client, mut server) = connection()?;
        server.set_read_timeout(Some(scaled_ms(20)))?;
        server.set_write_timeout(Some(scaled_ms(20)))?;
        client.write_all(b"hi")?;
        // Linux rounds a timeout to its ticks, so only whole seconds read back alike.
        client.set_write_timeout(Some(Duration::from_secs(2)))?;
        (receive(&server, 3, libc::MSG_WAITALL), server.write(&vec![0; 32 << 20])? < 32 << 20, client.write_timeout()?)
    }
    time_wait |_| {
        [(true, false), (true, true), (false, false)].map(|(is_server_first, reuses)| {
            let (client, server) = connection()?;
            let (address, socket) = (server.local_addr()?, tcp());
            let (first, mut second) = if is_server_first { (server, client) } else { (client, server) };
            drop(first);
            second.read_to_end(&mut Vec::new())?;
            drop(second);
            sleep_ms(10);
            socket.set_reuse_address(reuses)?;
            socket.bind(&address.into())
        })
    }
    shared_ports |_| {
        [Socket::set_keepalive, Socket::set_reuse_address, Socket::set_reuse_port].map(|set| {
            let (first, second) = (bound()?, tcp());
            set(&first, true).and(set(&second, true))?;
            second.bind(&first.local_addr()?)?;
            io::Result::Ok((code(first.bind(&first.local_addr()?)), code(first.listen(1)), code(second.listen(1))))
        })
    }
    default_options |_| {
        let (stream, datagrams) = (tcp(), Socket::new(Domain::IPV4, Type::DGRAM, None)?);
        let before = stream.ttl_v4()?;
        stream.set_ttl_v4(7).and(stream.set_ttl_v4(u32::MAX)).and(stream.set_tcp_mss(0))?;
        datagrams.set_multicast_ttl_v4(u32::MAX).and(datagrams.set_tos_v4(u32::MAX))?;
        (stream.ttl_v4()? == before, stream.tcp_mss(), stream.set_ttl_v4(0), datagrams.multicast_ttl_v4(), datagrams.tos_v4())
    }
    inherited_options |_| {
        let listener = bound()?;
        listener.set_tcp_nodelay(true).and(listener.set_recv_buffer_size(5000)).and(listener.listen(1))?;
        listener.set_linger(Some(Duration::from_secs(3))).and(listener.set_ttl_v4(7))?;
        tcp().connect(&listener.local_addr()?)?;
        let (it, _) = listener.accept()?;
        (it.tcp_nodelay(), it.recv_buffer_size(), it.linger(), it.keepalive(), it.protocol(), it.is_listener(), it.set_ttl_v4(300), it.only_v6())
    }
}

snippets! { datagrams:
    refused |_| {
        let (socket, deaf) = (UdpSocket::bind("127.0.0.1:0")?, UdpSocket::bind("127.0.0.1:0")?);
        deaf.connect(deaf.local_addr()?)?;
        let unconnected = (code(socket.send(b"x")), socket.send_to(b"x", deaf.local_addr()?)?, sleep_ms(10), events(&socket));
        socket.connect(deaf.local_addr()?)?;
        (unconnected, [(); 3].map(|()| (code(socket.send(b"x")), sleep_ms(10), events(&socket))), receive(&socket, 1, 0))
    }
    batches |_| {
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        socket.connect(socket.local_addr()?)?;
        SockRef::from(&socket).set_recv_tos_v4(true)?;
        let (mut bytes, mut control, mut headers) = (*b"abcd", [0_u64; 3], [std::mem::zeroed::<libc::mmsghdr>(); 3]);
        let mut parts = [2, 4, 0].map(|iov_len| libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len });
        for (header, part) in headers.iter_mut().zip(&mut parts) {
            (header.msg_hdr.msg_iov, header.msg_hdr.msg_iovlen) = (part, 1);
        }
        let sent = libc::sendmmsg(socket.as_raw_fd(), headers[1..].as_mut_ptr(), 2, 0);
        sleep_ms(10);
        (headers[0].msg_hdr.msg_control, headers[0].msg_hdr.msg_controllen) = (control.as_mut_ptr().cast(), 24);
        let first = (available(&socket), receive(&socket, 1, libc::MSG_PEEK | libc::MSG_TRUNC));
        let received = libc::recvmmsg(socket.as_raw_fd(), headers.as_mut_ptr(), 3, libc::MSG_WAITFORONE, null_mut());
        (sent, first, received, control, headers.map(|it| (it.msg_len, it.msg_hdr.msg_flags)))
    }
}
