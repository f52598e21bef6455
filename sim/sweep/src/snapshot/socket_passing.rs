//! Passes a socket to another process, which makes it its standard input and output.

use std::io::{self, IoSlice, IoSliceMut};
use std::os::fd::{AsRawFd as _, FromRawFd as _, RawFd};
use std::os::unix::net::UnixStream;

use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};

/// Sends `socket` over `channel`.
pub(super) fn send(channel: &UnixStream, socket: &UnixStream) -> io::Result<()> {
    let rights = [ControlMessage::ScmRights(&[socket.as_raw_fd()])];
    sendmsg::<()>(
        channel.as_raw_fd(),
        &[IoSlice::new(&[0])],
        &rights,
        MsgFlags::MSG_NOSIGNAL,
        None,
    )?;
    Ok(())
}

/// Returns the next socket that was sent, or `None` once the sender has closed the channel.
#[allow(unsafe_code, reason = "nix returns a received descriptor as a number")]
pub(super) fn receive(channel: &UnixStream) -> io::Result<Option<UnixStream>> {
    let (mut byte, mut control) = ([0], nix::cmsg_space!(RawFd));
    let data = &mut [IoSliceMut::new(&mut byte)];
    let message = recvmsg::<()>(channel.as_raw_fd(), data, Some(&mut control), MsgFlags::empty())?;
    Ok(match message.cmsgs()?.next() {
        // SAFETY: the kernel has just opened the descriptor, so nothing else owns it.
        Some(ControlMessageOwned::ScmRights(descriptors)) => {
            descriptors.first().map(|it| unsafe { UnixStream::from_raw_fd(*it) })
        }
        _ => None,
    })
}

/// Makes a socket the standard input and output of this process.
pub fn make_standard(socket: UnixStream) -> io::Result<()> {
    nix::unistd::dup2_stdin(&socket)?;
    Ok(nix::unistd::dup2_stdout(socket)?)
}
