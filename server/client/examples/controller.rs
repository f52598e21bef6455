//! A controller that keeps `status/NAME` equal to `spec/NAME` in upper case. Of several copies, one is active.
//!
//! Run it with `cargo run -p mettle-client --example controller -- http://127.0.0.1:2379`.

#[cfg(madsim)]
fn main() {}

#[cfg(not(madsim))]
#[tokio::main]
async fn main() -> Result<(), mettle_client::Error> {
    controller::run(std::env::args().skip(1)).await
}

#[cfg(not(madsim))]
#[expect(clippy::print_stdout, reason = "an example")]
mod controller {
    use std::time::Duration;

    use mettle_client::Consistency::Linearizable;
    use mettle_client::{
        Bytes, Cache, CacheOptions, Client, Error, Informer, KeyRange, Leadership,
    };
    use mettle_client::{Options, Outcome, QueueOptions, WorkQueue, Write};

    pub(crate) async fn run(endpoints: impl Iterator<Item = String>) -> Result<(), Error> {
        let client = Client::new(endpoints, Options::default())?;
        let specs = Cache::new(client.clone(), KeyRange::prefix("spec/"), CacheOptions::default());
        let name = format!("process {}", std::process::id());
        let leader = client.campaign("controller", name, Duration::from_secs(5)).await?;
        println!("leading with fence {}", leader.fence());

        let queue = WorkQueue::new(&client, QueueOptions::default());
        let mut informer = Informer::new(&specs);
        let inform = async {
            loop {
                queue.add(informer.next().await?.key().clone()).await;
            }
        };
        let work = async {
            loop {
                let work = queue.next().await;
                match reconcile(&client, &specs, &leader, work.key().clone()).await {
                    Ok(true) => work.done(),
                    // Dropping `work` retries the key after a backoff.
                    Ok(false) => {}
                    Err(error) => println!("retrying {:?}: {error}", work.key()),
                }
            }
        };
        tokio::select! {
            biased;
            () = leader.lost() => Err(Error::NotLeader),
            failed = inform => failed,
            never = work => never,
        }
    }

    /// Returns whether the status now matches the spec.
    async fn reconcile(
        client: &Client,
        specs: &Cache,
        leader: &Leadership,
        spec: Bytes,
    ) -> Result<bool, Error> {
        let key = [b"status/", &spec["spec/".len()..]].concat();
        let wanted =
            specs.get(spec, Linearizable).await?.value.map(|kv| kv.value.to_ascii_uppercase());
        let status = client.get(key.clone()).await?.value;
        let revision = status.as_ref().map_or(0, |kv| kv.mod_revision);
        let write = match wanted {
            wanted if wanted.as_deref() == status.as_ref().map(|kv| &kv.value[..]) => {
                return Ok(true);
            }
            Some(value) => Write::put(key, value, revision),
            None => Write::delete(key, revision),
        };
        Ok(matches!(leader.write(write).await?, Outcome::Applied(_)))
    }
}
