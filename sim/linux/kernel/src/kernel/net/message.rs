//! The calls that take a `msghdr`, and their control messages.

use std::net::IpAddr;

use libc::{SOL_IP, SOL_IPV6};

use super::address::as_v6;
use super::socket::Socket;
use crate::kernel::descriptor::ObjectId;
use crate::kernel::io::Buffers;
use crate::kernel::time::timespec;
use crate::kernel::{Failure, Outcome, Sys, errno, escape};
use crate::raw::Arg;

/// A `msghdr`: the address and its length, the buffers and their number, the control data and its length, and flags.
type Header = [Arg; 7];

const CONTROL_HEADER: usize = size_of::<libc::cmsghdr>();
/// The time to live with which a datagram arrives. No router lowers it.
const HOPS: i32 = 64;
/// Maximum number of messages in one call, as on Linux.
const BATCH_MAX: usize = 1024;

/// Maximum number of descriptors in one message, as on Linux.
const RIGHTS_MAX: usize = 253;

/// Returns the descriptors that control messages pass. It accepts those that only steer a packet, because a host has one
/// route, which clears the traffic class.
fn read_control(control: Arg, len: usize) -> Outcome<Vec<i32>> {
    let mut descriptors = Vec::new();
    let mut at = 0;
    while at + CONTROL_HEADER <= len {
        let header = control.at::<u8>(at);
        let size = header.read::<u64>()? as usize;
        match header.at::<u64>(1).read::<[i32; 2]>()? {
            _ if !(CONTROL_HEADER..=len - at).contains(&size) => return errno(libc::EINVAL),
            // Only a receiver with SO_PASSCRED would see credentials.
            [SOL_IP, libc::IP_TOS | libc::IP_TTL | libc::IP_PKTINFO]
            | [SOL_IPV6, libc::IPV6_TCLASS | libc::IPV6_HOPLIMIT | libc::IPV6_PKTINFO]
            | [libc::SOL_SOCKET, libc::SCM_CREDENTIALS] => {}
            [libc::SOL_SOCKET, libc::SCM_RIGHTS] => {
                let count = (size - CONTROL_HEADER) / size_of::<i32>();
                if descriptors.len() + count > RIGHTS_MAX {
                    return errno(libc::EINVAL);
                }
                for index in 0..count {
                    descriptors.push(header.at::<libc::cmsghdr>(1).at::<i32>(index).read()?);
                }
            }
            [level, kind] => {
                return escape(format!("control message {kind} of level {level} is not simulated"));
            }
        }
        at += size.next_multiple_of(8);
    }
    Ok(descriptors)
}

/// Appends a control message, with as much of its padding as `room` allows.
fn push_control(bytes: &mut Vec<u8>, [level, kind]: [i32; 2], data: &[u8], room: usize) {
    let len = CONTROL_HEADER + data.len();
    bytes
        .extend([&len.to_ne_bytes()[..], &level.to_ne_bytes(), &kind.to_ne_bytes(), data].concat());
    bytes.resize(bytes.len().next_multiple_of(8).min(room), 0);
}

/// Returns the control messages that a socket wants for a datagram to `to`, and whether `room` was too small for any.
fn control_for(socket: &Socket, to: IpAddr, room: usize) -> (Vec<u8>, bool) {
    let (mut bytes, mut is_truncated) = (Vec::new(), false);
    let mut add = |level: i32, option, kind: i32, parts: &[&[u8]]| {
        if !socket.has(level, option) {
            return;
        }
        let data = parts.concat();
        is_truncated |= room < bytes.len() + CONTROL_HEADER + data.len();
        if !is_truncated {
            push_control(&mut bytes, [level, kind], &data, room);
        }
    };
    let interface = if to.is_loopback() { 1_u32 } else { 2 }.to_ne_bytes();
    add(SOL_IPV6, libc::IPV6_RECVPKTINFO, libc::IPV6_PKTINFO, &[&as_v6(to).octets(), &interface]);
    if let IpAddr::V4(to) = to {
        add(SOL_IP, libc::IP_PKTINFO, libc::IP_PKTINFO, &[&interface, &to.octets(), &to.octets()]);
        add(SOL_IP, libc::IP_RECVTTL, libc::IP_TTL, &[&HOPS.to_ne_bytes()]);
        add(SOL_IP, libc::IP_RECVTOS, libc::IP_TOS, &[&[0]]);
    } else {
        add(SOL_IPV6, libc::IPV6_RECVHOPLIMIT, libc::IPV6_HOPLIMIT, &[&HOPS.to_ne_bytes()]);
        add(SOL_IPV6, libc::IPV6_RECVTCLASS, libc::IPV6_TCLASS, &[&[0; 4]]);
    }
    (bytes, is_truncated)
}

fn batch([array, count]: [Arg; 2]) -> impl Iterator<Item = Arg> {
    (0..(count.int() as usize).min(BATCH_MAX)).map(move |index| array.at::<libc::mmsghdr>(index))
}

impl Sys<'_> {
    pub(super) fn send_message(&mut self, fd: i32, header: Arg, flags: i32) -> Outcome {
        let [address, address_len, array, count, control, control_len, _] =
            header.read::<Header>()?;
        let descriptors = read_control(control, control_len.size())?;
        let mut buffers = Buffers::many(array, count)?;
        buffers.rights =
            descriptors.into_iter().map(|fd| self.object(fd)).collect::<Outcome<_>>()?;
        // Another thread may close them while this one waits.
        self.retain_all(&buffers.rights);
        let outcome = self.send(fd, &buffers, flags, [address, address_len]);
        self.release_all(&buffers.rights);
        outcome
    }

    /// Gives descriptors to as many passed objects as fit. Returns their control message, and whether any is lost.
    fn receive_rights(&mut self, rights: &[ObjectId], room: usize, flags: i32) -> (Vec<u8>, bool) {
        let flags = if flags & libc::MSG_CMSG_CLOEXEC == 0 { 0 } else { libc::O_CLOEXEC };
        let fitting = rights.iter().take(room.saturating_sub(CONTROL_HEADER) / size_of::<i32>());
        let added = fitting.map_while(|object| self.add_received(*object, flags).ok());
        let descriptors: Vec<_> = added.map(|fd| (fd as i32).to_ne_bytes()).collect();
        self.release_all(rights);
        let mut bytes = Vec::new();
        if !descriptors.is_empty() {
            push_control(
                &mut bytes,
                [libc::SOL_SOCKET, libc::SCM_RIGHTS],
                descriptors.as_flattened(),
                room,
            );
        }
        (bytes, descriptors.len() < rights.len())
    }

    pub(super) fn receive_message(&mut self, fd: i32, header: Arg, flags: i32) -> Outcome {
        let [address, _, array, count, control, room, _] = header.read::<Header>()?;
        let received = self.receive_from(
            fd,
            &Buffers::many(array, count)?,
            flags,
            [address, header.at::<Arg>(1)],
        )?;
        let (bytes, lacks_room) = match received.route {
            Some(route) => control_for(self.socket_of(fd)?.1, route.to.ip(), room.size()),
            None => self.receive_rights(&received.rights, room.size(), flags),
        };
        control.write_bytes(&bytes)?;
        header.at::<Arg>(5).write(bytes.len() as u64)?;
        header.at::<Arg>(6).write(
            (libc::MSG_TRUNC * i32::from(received.is_truncated))
                | (libc::MSG_CTRUNC * i32::from(lacks_room))
                | flags & libc::MSG_CMSG_CLOEXEC,
        )?;
        Ok(received.len)
    }

    pub(super) fn send_messages(&mut self, fd: i32, headers: [Arg; 2], flags: i32) -> Outcome {
        self.socket_of(fd)?;
        let mut done = 0;
        for header in batch(headers) {
            let len = match self.send_message(fd, header, flags) {
                Err(Failure::Errno(_) | Failure::Restart) if done > 0 => break,
                outcome => outcome?,
            };
            header.at::<Header>(1).write(len as u32)?;
            done += 1;
            let [_, _, array, count] = header.read::<[Arg; 4]>()?;
            if len < Buffers::many(array, count)?.len() {
                break;
            }
        }
        Ok(done)
    }

    pub(super) fn receive_messages(
        &mut self,
        fd: i32,
        headers: [Arg; 2],
        mut flags: i32,
        timeout: Arg,
    ) -> Outcome {
        let (id, deadline, mut done) = (self.socket_of(fd)?.0, self.after_timespec(timeout)?, 0);
        for header in batch(headers) {
            match self.receive_message(fd, header, flags & !libc::MSG_WAITFORONE) {
                Err(Failure::Errno(libc::EAGAIN | libc::EINTR) | Failure::Restart) if done > 0 => {
                    break;
                }
                Err(Failure::Errno(error)) if done > 0 => {
                    self.socket(id)?.error = error;
                    self.refresh(id);
                    break;
                }
                outcome => header.at::<Header>(1).write(outcome? as u32)?,
            }
            done += 1;
            if flags & libc::MSG_WAITFORONE != 0 {
                flags |= libc::MSG_DONTWAIT;
            }
            // Linux looks at the timeout only after a message.
            if let Some(ns) = self.remaining_ns(deadline) {
                timeout.write(timespec(ns))?;
                if ns == 0 {
                    break;
                }
            }
        }
        Ok(done)
    }
}
