//! An example that is not Rust: Debian's `redis-server` loses acknowledged writes, unless it syncs each one.

use std::time::Duration;

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Client, Command, Error, FileSystem, Node, Problem, Sim};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::support::PTRACE;

struct Connection(BufReader<TcpStream>);

impl Connection {
    async fn line(&mut self) -> Result<String, Error> {
        let mut line = String::new();
        self.0.read_line(&mut line).await?;
        Ok(line.strip_suffix("\r\n").ok_or("the connection is closed")?.to_owned())
    }

    async fn request(&mut self, request: String) -> Result<Reply, Error> {
        self.0.write_all(request.as_bytes()).await?;
        match &*self.line().await? {
            "+OK" => Ok(Reply::Done),
            "$-1" => Ok(Reply::Value(None)),
            length if length.starts_with('$') => {
                Ok(Reply::Value(Some(self.line().await?.parse()?)))
            }
            error => Err(error.into()),
        }
    }
}

impl Client for Connection {
    type Model = Map;

    async fn connect(nodes: &[Node]) -> Result<Connection, Error> {
        Ok(Connection(BufReader::new(TcpStream::connect(nodes[0].addr(6379)).await?)))
    }

    async fn call(&mut self, op: Op) -> Answer<Reply> {
        let request = match op {
            Op::Put(key, value) => format!("SET {key} {value}\r\n"),
            Op::Get(key) => format!("GET {key}\r\n"),
        };
        self.request(request).await.into()
    }
}

fn redis(appendfsync: &'static str) -> Sim {
    let command = move |_| {
        Command::new("redis-server")
            .args(["--appendonly", "yes", "--appendfsync", appendfsync, "--protected-mode", "no"])
            // `examples/systems/redis.toml` covers snapshots.
            .args(["--save", "", "--auto-aof-rewrite-percentage", "0"])
    };
    Sim::commands(1, command)
        .clients::<Connection>(2)
        .file_system(FileSystem::Journalled)
        .faults("power_loss")
        .duration(Duration::from_secs(5))
}

#[test(needs(PTRACE, REDIS))]
fn always_loses_nothing() {
    redis("always").seeds(0..2).run();
}

#[test(needs(PTRACE, REDIS), slow)]
fn everysec_loses_acknowledged_writes() {
    match redis("everysec").shrink_for(Duration::ZERO).try_run() {
        Err(Problem::Failed(it)) => assert_eq!(it.check, "linearizability", "{it}"),
        other => panic!("{other:?}"),
    }
}
