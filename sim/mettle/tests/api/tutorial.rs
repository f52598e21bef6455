//! The first example of `docs/rust.md`, as it is there and with its fix.

use std::time::Duration;

use mettle::{Error, Node, Sim};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

/// Raises the node's value to `number`, and returns the value. So 0 only reads.
async fn call(node: &Node, number: u64, limit_ms: u64) -> Result<u64, Error> {
    let exchange = async {
        let mut stream = TcpStream::connect(node.addr(4000)).await?;
        stream.write_u64(number).await?;
        stream.read_u64().await
    };
    Ok(timeout(Duration::from_millis(limit_ms), exchange).await??)
}

async fn serve(node: Node) -> Result<(), Error> {
    let (listener, mut value) = (TcpListener::bind(node.addr(4000)).await?, 0);
    loop {
        let (mut stream, _) = listener.accept().await?;
        value = stream.read_u64().await.unwrap_or(0).max(value);
        if node.id() == 1 {
            let _ = call(&node.cluster()[1], value, 100).await;
        }
        let _ = stream.write_u64(value).await;
    }
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
#[should_panic(expected = "but read")]
fn the_backup_has_every_write() {
    let sim = Sim::cluster(2, serve).without_model().faults("partition");
    sim.script("write, then read", async |context| {
        let (nodes, mut number) = (context.nodes(), 0);
        while !context.time_is_up() {
            number += 1;
            if call(&nodes[0], number, 500).await.is_ok()
                && let Ok(read) = call(&nodes[1], 0, 500).await
            {
                assert!(read >= number, "wrote {number}, but read {read}");
            }
            sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    })
    .run();
}

#[allow(clippy::collapsible_if, reason = "the fix is copied unchanged")]
async fn serve_with_fix(node: Node) -> Result<(), Error> {
    let (listener, mut value) = (TcpListener::bind(node.addr(4000)).await?, 0);
    loop {
        let (mut stream, _) = listener.accept().await?;
        value = stream.read_u64().await.unwrap_or(0).max(value);
        if node.id() == 1 {
            if call(&node.cluster()[1], value, 100).await.is_err() {
                continue;
            }
        }
        let _ = stream.write_u64(value).await;
    }
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn the_fix_passes() {
    let sim = Sim::cluster(2, serve_with_fix).without_model().faults("partition");
    sim.script("write, then read", async |context| {
        let (nodes, mut number) = (context.nodes(), 0);
        while !context.time_is_up() {
            number += 1;
            if call(&nodes[0], number, 500).await.is_ok()
                && let Ok(read) = call(&nodes[1], 0, 500).await
            {
                assert!(read >= number, "wrote {number}, but read {read}");
            }
            sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    })
    .run();
}
