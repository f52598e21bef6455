//! Tests that a stopping member finishes its in-flight calls before it stops Raft.

use std::time::Duration;

use mettle_server::platform::real;
use mettle_server::server;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::oneshot;

use super::boot::{config, temp_dir};
use super::ports::free_addr;

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_put_in_flight_at_a_stop_is_acknowledged() {
    const PUT: &str = r#"{"key":"aw=="}"#;
    let config = config(free_addr(), free_addr());
    let to = config.listen_client[0];
    let platform = real::platform(&temp_dir("drain")).unwrap();
    let (net, clock) = (platform.net.clone(), platform.clock.clone());
    let (stop, stopped) = oneshot::channel::<()>();
    let member = tokio::spawn(server::run(config, platform, async move {
        let _ = stopped.await;
    }));
    while net.connect(to).await.is_err() {
        clock.sleep(Duration::from_millis(10)).await;
    }
    let mut client = net.connect(to).await.unwrap();
    let head = format!(
        "POST /v3/kv/put HTTP/1.1\r\nhost: m1\r\nexpect: 100-continue\r\ncontent-length: {}\r\n\r\n",
        PUT.len()
    );
    client.write_all(head.as_bytes()).await.unwrap();
    // The `100 Continue` response shows that the call has started.
    let mut interim = [0; 25];
    client.read_exact(&mut interim).await.unwrap();
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    stop.send(()).unwrap();
    while net.connect(to).await.is_ok() {
        clock.sleep(Duration::from_millis(10)).await;
    }
    client.write_all(PUT.as_bytes()).await.unwrap();
    let mut response = String::new();
    client.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    member.await.unwrap().unwrap();
}
