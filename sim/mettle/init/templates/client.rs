//! A client for Mettle. It reads one request per line, and prints one answer with the same id.
//!
//! Replace `connect` and `perform` with calls of your own library, with its retries turned off.
//! Log only to standard error. The requests, each with its argument and its result:
//!
//!   REQUESTS

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::time::Duration;

/// Mettle gives up on a request after 2 s.
const TIMEOUT: Duration = Duration::from_millis(1500);

type Server = BufReader<TcpStream>;

fn connect(node: &str) -> io::Result<Server> {
    let address = (node, 7000).to_socket_addrs()?.next().ok_or(io::ErrorKind::NotFound)?;
    let socket = TcpStream::connect_timeout(&address, TIMEOUT)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    Ok(BufReader::new(socket))
}

/// Takes the argument and returns the result as JSON.
fn perform(server: &mut Server, verb: &str, argument: &str) -> io::Result<String> {
    server.get_mut().write_all(format!("{verb} {argument}\n").as_bytes())?;
    let mut reply = String::new();
    server.read_line(&mut reply)?;
    Ok(reply.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?.to_owned())
}

/// Splits `{"id":7,"verb":argument}`.
fn parse(line: &str) -> Option<(&str, &str, &str)> {
    let (id, rest) = line.strip_prefix("{\"id\":")?.strip_suffix('}')?.split_once(",\"")?;
    let (verb, argument) = rest.split_once("\":")?;
    Some((id, verb, argument))
}

fn main() -> io::Result<()> {
    let mut server = None;
    for line in io::stdin().lines() {
        let line = line?;
        let (id, verb, argument) = parse(&line).ok_or(io::ErrorKind::InvalidData)?;
        let answer = match (verb, &mut server) {
            ("connect", _) => connect(argument.split('"').nth(1).unwrap_or_default()).map(|new| {
                server = Some(new);
                "\"ok\":null".to_owned()
            }),
            (_, Some(server)) => perform(server, verb, argument).map(|result| format!("\"ok\":{result}")),
            // "fail" means that the operation certainly had no effect.
            (_, None) => Ok("\"fail\":\"not connected\"".to_owned()),
        };
        let answer = answer.unwrap_or_else(|error| {
            server = None;
            format!("\"unknown\":{:?}", error.to_string())
        });
        println!("{{\"id\":{id},{answer}}}");
    }
    Ok(())
}
