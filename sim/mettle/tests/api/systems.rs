//! Small systems, and assertions on the result of a test.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Client, Engine, Error, Failure, Node, Problem, Sim};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

pub(crate) fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub(crate) fn idle() -> Result<(), Error> {
    loop {
        std::thread::park();
    }
}

/// Limits a test to one seed of two seconds, with these faults. A single process keeps it fast.
pub(crate) fn short(sim: Sim, nodes: u32, faults: &str) -> Sim {
    let scenario =
        format!("title = 't'\nwhy = 'w'\nfault = [{faults}]\n[cluster]\nmembers = {nodes}\n");
    sim.single_process()
        .scenario(&scenario)
        .duration(ms(2000))
        .converge_within(ms(3000))
        .seeds(0..1)
        .shrink_for(ms(0))
}

#[track_caller]
pub(crate) fn fails(sim: Sim, check: &str, parts: &[&str]) -> Failure {
    match sim.try_run() {
        Err(Problem::Failed(found))
            if found.check == check && parts.iter().all(|it| found.to_string().contains(it)) =>
        {
            *found
        }
        Err(problem) => panic!("{problem}"),
        Ok(summary) => panic!("{summary}"),
    }
}

#[track_caller]
pub(crate) fn rejects(sim: Sim, expected: &str) {
    match sim.try_run() {
        Err(Problem::Error(error)) if error.contains(expected) => {}
        Err(problem) => panic!("{problem}"),
        Ok(summary) => panic!("{summary}"),
    }
}

#[track_caller]
pub(crate) fn prints(command: &mut Command, expected: &str) {
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(text.contains(expected), "{text}");
}

#[track_caller]
pub(crate) fn tool(verb: &str, found: &Failure, expected: &str) {
    prints(Command::new(env!("CARGO_BIN_EXE_cargo-mettle")).arg(verb).arg(&found.report), expected);
}

/// Writes a value, or reads if it is 0.
pub(crate) async fn request(node: &Node, key: u64, value: u64) -> Result<u64, Error> {
    let mut stream = TcpStream::connect(node.addr(4000)).await?;
    stream.write_u128(u128::from(key) << 64 | u128::from(value)).await?;
    Ok(stream.read_u64().await?)
}

/// The first node keeps a map in files that it never syncs. The others forward to it.
pub(crate) async fn serve(node: Node) -> Result<(), Error> {
    let listener = TcpListener::bind(node.addr(4000)).await?;
    fs::create_dir_all("a/b")?;
    let answer = async |mut stream: TcpStream| -> Result<(), Error> {
        let (key, mut value) = (stream.read_u64().await?, stream.read_u64().await?);
        let path = format!("a/b/{key}");
        match (node.id(), value) {
            (1, 0) => value = fs::read_to_string(path).unwrap_or_default().parse().unwrap_or(0),
            (1, _) => fs::write(path, value.to_string())?,
            _ => value = request(&node.cluster()[0], key, value).await?,
        }
        Ok(stream.write_u64(value).await?)
    };
    loop {
        // The client sees the error.
        let _ = answer(listener.accept().await?.0).await;
    }
}

pub(crate) struct Remote(Node);

impl Client for Remote {
    type Model = Map;

    async fn connect(nodes: &[Node]) -> Result<Remote, Error> {
        assert!(nodes.iter().all(Node::has_joined));
        Ok(Remote(nodes[0].clone()))
    }

    async fn call(&mut self, op: Op) -> Answer<Reply> {
        match op {
            Op::Put(key, value) => request(&self.0, key, value).await.map(|_| Reply::Done).into(),
            Op::Get(key) => {
                request(&self.0, key, 0).await.map(|it| Reply::Value((it > 0).then_some(it))).into()
            }
        }
    }
}

/// A map that is saved only when it is dropped.
pub(crate) struct Cache(pub(crate) Mutex<BTreeMap<u64, u64>>);

impl Engine for Cache {
    type Model = Map;

    fn open(_: &Node) -> Result<Cache, Error> {
        Ok(Cache(serde_json::from_slice(&fs::read("map").unwrap_or(b"{}".into()))?))
    }

    fn call(&self, op: Op) -> Answer<Reply> {
        std::thread::sleep(ms(70));
        let mut map = self.0.lock().unwrap();
        Answer::Ok(match op {
            Op::Put(key, value) => map.insert(key, value).map_or(Reply::Done, |_| Reply::Done),
            Op::Get(key) => Reply::Value(map.get(&key).copied()),
        })
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        fs::write("map", serde_json::to_vec(&self.0).unwrap()).unwrap();
    }
}
