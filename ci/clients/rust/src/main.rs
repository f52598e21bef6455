//! Exercises KV, watches, leases, cluster status, authentication, locks and elections through the `etcd-client` crate.

use std::time::Duration;

use etcd_client::{
    Client, Compare, CompareOp, ConnectOptions, DeleteOptions, Error, EventType, LockOptions,
    PutOptions, Txn, TxnOp, WatchOptions,
};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let endpoint = std::env::var("ENDPOINT").expect("set ENDPOINT to the server's address");
    let mut client = Client::connect([&endpoint], None).await?;

    client.put("rust/a", "1", None).await?;
    let read = client.get("rust/a", None).await?;
    assert_eq!(read.kvs()[0].value(), b"1");
    let swap = |from: &str, to: &str| {
        let unchanged = Compare::value("rust/a", CompareOp::Equal, from);
        Txn::new().when([unchanged]).and_then([TxnOp::put("rust/a", to, None)])
    };
    assert!(client.txn(swap("1", "2")).await?.succeeded());
    assert!(!client.txn(swap("1", "3")).await?.succeeded());

    let prefix = WatchOptions::new().with_prefix();
    let (_watcher, mut watch) = client.watch("rust/watched/", Some(prefix)).await?;
    client.put("rust/watched/x", "seen", None).await?;
    client.delete("rust/watched/x", None).await?;
    let mut seen = Vec::new();
    while seen.len() < 2 {
        let told = watch.message().await?.expect("the watch stream must stay open");
        seen.extend(told.events().iter().map(etcd_client::Event::event_type));
    }
    assert_eq!(seen, [EventType::Put, EventType::Delete]);

    let (kept, ends) = (client.lease_grant(2, None).await?, client.lease_grant(2, None).await?);
    let with = |lease: i64| Some(PutOptions::new().with_lease(lease));
    client.put("rust/kept", "k", with(kept.id())).await?;
    client.put("rust/ends", "e", with(ends.id())).await?;
    let (mut keeper, mut answers) = client.lease_keep_alive(kept.id()).await?;
    for _ in 0..6 {
        tokio::time::sleep(Duration::from_millis(600)).await;
        keeper.keep_alive().await?;
        assert_eq!(
            answers.message().await?.expect("the keep-alive stream must stay open").ttl(),
            2
        );
    }
    assert_eq!(client.get("rust/kept", None).await?.kvs().len(), 1);
    assert!(client.get("rust/ends", None).await?.kvs().is_empty());
    client.lease_revoke(kept.id()).await?;
    assert!(client.get("rust/kept", None).await?.kvs().is_empty());

    let members = client.member_list().await?;
    assert_eq!(members.members()[0].name(), "default");
    assert_eq!(client.status().await?.leader(), members.members()[0].id());
    let all = DeleteOptions::new().with_prefix();
    assert_eq!(client.delete("rust/", Some(all)).await?.deleted(), 1);
    log_in_lock_and_elect(client, &endpoint).await?;
    println!("rust etcd-client: ok");
    Ok(())
}

async fn log_in_lock_and_elect(mut anonymous: Client, endpoint: &str) -> Result<(), Error> {
    anonymous.user_add("root", "rust", None).await?;
    anonymous.user_grant_role("root", "root").await?;
    anonymous.auth_enable().await?;
    let denied = anonymous.put("rust/a", "1", None).await.expect_err("a put needs credentials");
    assert!(denied.to_string().contains("user name is empty"), "{denied}");
    let options = ConnectOptions::new().with_user("root", "rust");
    let mut root = Client::connect([endpoint], Some(options)).await?;

    let lease = root.lease_grant(60, None).await?.id();
    let held = root.lock("rust/lock", Some(LockOptions::new().with_lease(lease))).await?;
    assert_eq!(held.key(), format!("rust/lock/{lease:x}").as_bytes());
    root.unlock(held.key()).await?;
    root.campaign("rust/election", "first", lease).await?;
    let leader = root.leader("rust/election").await?;
    assert_eq!(leader.kv().expect("the election has a leader").value(), b"first");
    root.lease_revoke(lease).await?;

    root.auth_disable().await?;
    anonymous.user_delete("root").await?;
    Ok(())
}
